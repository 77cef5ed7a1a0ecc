// Package testkit contains helpers for the tests of several packages. [TestStored] and
// [FuzzStored] test all stored types, and [TestCollection] tests mutable collections.
// [Stories] and [Golden] compare output with files. [Zipf] generates skewed streams, and
// [Belady] returns the highest possible number of cache hits for them. [RateBounds] and
// [ChiSquare] check measured rates against theory. [NoAllocs], [AllocatedBytes] and
// [LiveBytes] measure memory. [Seeds], [Cases] and [Amount] serve tests with random input.
// Tests, benchmarks and the simulators of cache policies import it.
package testkit
