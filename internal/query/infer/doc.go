// Package infer guesses how to read a file or a topic: its format, schema and event time.
// It serves the commands create and eval, and queries; a running pipeline never guesses.
//
//	source, err := infer.File(ctx, "orders.csv")
//	fmt.Print(source.YAML())
//
// A guesser with its own parsers would disagree with the pipeline on the first odd row. So this package only proposes,
// and the real connector and decoders decide. It takes a sample, finds the format, types the columns, chooses an event
// time, and checks the guess by decoding the sample. [Source] has the rules. docs/reference/queries.md describes what
// users see.
//
// # Goroutines
//
// The package starts no goroutine: a guess runs in its caller's. Only [LiveTotals] has a lock, since a running query
// calls it from any goroutine.
//
// # Files
//
//   - The guess and its entry points: infer.go, query.go, hints.go, path.go.
//   - Sampling, reading and checking: sample.go, read.go, topic.go, pass.go, check.go.
//   - CSV, JSON and log lines: csv.go, cells.go, json.go, envelope.go, log.go.
//   - Debezium's changes: debezium*.go.
//   - Input that declares its columns, itself or in a schema registry: declared.go, registered*.go.
//   - Columns and their types: column.go, numbers.go, lists.go, folders.go, written.go.
//   - Event time, dates and zones: times.go, clock.go, dates.go, serialdate.go, year.go, zones.go, disorder.go.
//   - Rows that are not data, such as a spreadsheet's totals: leftout.go, totals.go, livetotals.go.
//   - Rows beyond the sample: survey.go, field.go, live.go.
//   - What the user is shown: finding.go, yaml.go.
//
// # Terms
//
// The sample is the limited part of the input on which the first guess rests. A survey is one pass over the input,
// which keeps examples of each kind of value that the sample lacks. A finding is a choice that the user should check,
// such as day or month first. Hints are what a query tells its guess. An envelope is a JSON object around a list of
// rows. A live query may be unable to start again, so it cannot rely on correcting its guess.
//
// # Tests
//
// The tests here cover guesses, surveys, containers, Debezium's types, serial dates and times without a year. More
// cases run through the commands, in package cli: create_test.go, eval_test.go, queryguess_test.go and
// querytypes_test.go. Package internal/query/ask tests how a query corrects a guess.
package infer
