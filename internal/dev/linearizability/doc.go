// Package linearizability is the root of a module that tests the consistency guarantees of lru,
// ratelimit and quorum. Its subpackages record concurrent histories and use porcupine to check them
// against a sequential model.
//
// The module is unpublished, and exists to keep porcupine out of the library's dependencies.
package linearizability
