//go:build purego

package own

// BoxedString is like Key for an interface value whose dynamic type is a string type.
func BoxedString(key any) any { return Key(key) }
