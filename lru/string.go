package lru

import "fmt"

// There is no LogValue method, because importing log/slog would increase the size of small programs.

// String returns a one-line summary, such as lru.Cache(len=12 cap=100).
func (c *Cache[K, V]) String() string {
	return fmt.Sprintf("lru.Cache(len=%d cap=%d)", c.Len(), c.Cap())
}
