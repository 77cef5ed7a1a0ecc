// Package encoders tests the types of the library with real JSON, YAML, TOML and MessagePack packages.
// It is in this module because the library must not depend on them.
package encoders
