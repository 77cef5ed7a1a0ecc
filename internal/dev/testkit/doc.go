// Package testkit provides shared helpers for tests, benchmarks and cache simulators.
//
//   - [TestStored] and [FuzzStored] test serializable types.
//   - [TestCollection] tests mutable collections.
//   - [Stories] and [Golden] compare output with golden files.
//   - [Zipf] generates skewed workloads, and [Belady] computes their optimal cache hit count.
//   - [RateBounds] and [ChiSquare] check measured rates against theory.
//   - [NoAllocs], [AllocatedBytes] and [LiveBytes] measure memory use.
//   - [TestLargeInputs] checks what large, repetitive input costs a parser.
//   - [TestReusedBuffers] checks that a call does not retain its arguments.
//   - [Seeds], [Cases] and [Amount] support randomized tests.
//   - [Size] and [Long] choose between a test's default size and the full size that CI runs.
package testkit
