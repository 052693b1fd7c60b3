// Package ask answers queries. It finds out how to read a source, continues it with the operators of package
// question or with a SELECT, runs that once, and sorts and encodes the rows. It writes nothing to the log.
//
//	plan, err := ask.Topic(ctx, ask.Query{Source: "clicks", By: []string{"path"}}, env)
//	summary, err := plan.Run(ctx, ask.NewWriter(os.Stdout, "csv", false, nil))
//
// A query becomes a dsl.Graph, which engine.Once runs, so queries and pipelines use the same connectors and operators.
// A pipeline's sink has known columns. For other input, package infer guesses the columns from a sample. If a row
// contradicts the guess, [Plan.Run] surveys the input and starts again.
//
// # Goroutines
//
// The engine's goroutines run the graph. The observers that they call, such as timeWatch and openRows, have their own
// locks. The package starts two kinds of goroutine, and waits for both. In a query that does not follow its topic, one
// checks that the partitions have leaders (topic.go). In a query that follows a sink, one watches for an edit or a
// rewind of the pipeline (outdated.go).
//
// # Files
//
//   - The query, its graph and its run: ask.go, graph.go, run.go, follow.go.
//   - A SELECT and its inputs: select.go, statement.go, inputs.go, sourcenames.go, uses.go.
//   - Clients of PostgreSQL's protocol: session.go, catalog.go.
//   - Guessing and correcting columns: guess.go, sample.go, survey.go, live.go, numerals.go, objects.go, totals.go.
//   - Topics, and the offsets to read: topic.go, ranges.go, commit.go, copied.go.
//   - Records of a sink that are outdated, or from an earlier version: outdated.go, provisional.go, versions.go,
//     lacking.go.
//   - Reading less: skip.go, span.go, keyfilter.go, keyterms.go, holding.go.
//   - Sorting and encoding the answer: rows.go, sort.go, writer.go.
//   - Notes on the answer: notes.go, labels.go, advice.go, incomplete.go, times.go, present.go, windows.go, openrows.go.
//   - Failed rows: failure.go, errorrow.go.
//   - The pipeline file that computes the same rows: pipeline.go, selectpipeline.go. With charts: paste.go, chart.go.
//
// # Terms
//
// An attempt is one try at an answer. A surprise is the error that ends an attempt on a guess that may be wrong. A
// survey is a pass over the input that finds all surprises together. A note is a sentence that accompanies the answer.
// Held rows are the rows of a sink in Env.Memory, which take the place of the topic's records.
//
// # Tests
//
// The tests here cover SELECTs, sessions, surveys, held rows, notes and the history of sinks. Package cli tests the
// command in its files `query*_test.go`. conformance/queries compares random queries with DuckDB, conformance/sql
// compares SELECTs with PostgreSQL, and conformance/pgclients runs PostgreSQL's clients.
package ask
