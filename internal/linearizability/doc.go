// Package linearizability is the root of a module that tests the strongest promises of lru,
// ratelimit and quorum. The tests below it record concurrent histories, and porcupine searches each
// for an order of the operations that a sequential model allows.
//
// The module is not published. It keeps porcupine out of the requirements of the library.
package linearizability
