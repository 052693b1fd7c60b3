// Package sql compares Millrace's answers to random SELECTs with PostgreSQL's: at the prompt, and in pipelines whose
// streams grow and whose tables change between runs. The inputs have nulls and equal rows, and some are empty.
// TestLive runs fixed queries on topics, and kills their worker.
//
// A seed gives the inputs and twenty queries; -seed N repeats one, and -seeds N tries more. Each test logs how many
// answers were empty and how many queries were refused, and fails if so many were that it proves little.
//
// Every query has one right answer: an order that decides anything is total, and floats are multiples of a power of two.
// Where the dialects differ, as in QUALIFY and division by zero, PostgreSQL gets a text of its own.
package sql
