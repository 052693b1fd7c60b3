// Package tpch keeps the 22 queries of TPC-H as tables while their input changes, and compares them with DuckDB's
// answers to queries.sql. It does so with all state in memory, and with state that spills, through a kill.
// The same text also runs as sql operators, and at the prompt.
//
// The queries ask what the benchmark's do, but their text, schema, constants and data are our own. This is
// a test of answers, and no TPC benchmark.
package tpch
