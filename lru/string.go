package lru

import "fmt"

// String returns a one-line summary, such as lru.Cache(len=12 cap=100).
func (c *Cache[K, V]) String() string {
	return fmt.Sprintf("lru.Cache(len=%d cap=%d)", c.Len(), c.Cap())
}
