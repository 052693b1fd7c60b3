// Package compat checks that today's program gives the answers of the previous release.
//
// It takes these from the release's own tree, runs them on that release and on today's program, and compares what
// they print and write to topics:
//
//   - the example pipelines and their tests; only the tests for those that never end or need a database
//   - the Go example, built against either library
//   - the queries that README and the manual show, on the input in testdata and without --follow
//   - a query of each example's input file, in every format
//
// For today's program, the pipeline files first get the changelog's upgrade steps; see package upgradesteps.
//
// Messages on standard error are not compared. allowed_test.go lists each accepted difference with its reason.
//
//	.ci/long compat
//
// It needs git with the release's commit. Its programs are built once, into millrace-releases in the user's cache directory.
package compat
