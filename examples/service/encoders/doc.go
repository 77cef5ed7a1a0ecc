// Package encoders tests the library's types against real JSON, YAML, TOML and MessagePack
// encoders. It lives in this module to keep those dependencies out of the library.
package encoders
