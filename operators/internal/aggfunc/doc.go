// Package aggfunc implements the aggregate functions: count, sum, percentile and so on.
//
// A Function is planned for its argument types. The Plan declares the state it needs
// per group and creates an Accumulator, which adds rows, merges groups and emits
// results. Windows, watermarks and expressions are left to the calling operator.
//
// A result must not depend on the order in which rows arrive or groups merge. So sums of floats are exact and are
// rounded once, and summaries depend only on their values. The exception is [PlanPrevious]. Over a table, rows are also
// retracted. A function that cannot take a value out of its summary then keeps the group's values in a [Multiset].
//
// # Goroutines
//
// The package starts no goroutine. An Accumulator belongs to the task of the operator that has created it. A lock
// guards the registry of functions.
//
// # Files
//
//   - The contracts, and the registry: function.go, accumulator.go, registry.go.
//   - Counts, sums, averages and variances: count.go, sum.go, avg.go, variance.go.
//   - Exact sums of floats: floatsum.go, round.go.
//   - Functions that select one value: extreme.go, first.go, previous.go.
//   - Distinct counts: distinct.go, shareddistinct.go, approxdistinct.go.
//   - Percentiles: percentile.go, histogram.go, exactpercentile.go, finalpercentile.go, selection.go.
//   - Lists of values: collect*.go, valuelist.go.
//   - Lists of which an expression needs one value, as for the mode: excerpt*.go.
//   - Functions over a table: multiset.go, table*.go.
//   - Functions over trailing windows: tracker.go, trailing*.go.
//   - Encodings and layouts of state: encodedvalues.go, wordlist.go, fieldorder.go.
//
// # Terms
//
// A group is the state of one key in one window. It is a row of a state table, which is found by its slot and consists
// of 64-bit words and variable-length blobs. An element is a value that a call keeps in a table of its own, such as a
// distinct value of count_distinct. A [Tracker] follows the rows that enter and leave a trailing window, where merging
// accumulators for every row would cost too much.
//
// # Tests
//
// The tests here cover averages, exact sums, rounding, histograms and the registry. The functions' results are tested
// through their operators in operators/builtin, in files such as functions_test.go, collect_test.go,
// percentile_test.go, multiset_test.go and trailing_test.go. Package operators/typed tests a program's own functions.
package aggfunc
