// Package translate turns SQL's expressions into those of a pipeline, with PostgreSQL's meaning. Their names must have been
// resolved to columns, and their subqueries replaced. It asks package expr for types. All errors are of type *syntax.Error.
//
// The code that it generates depends on neither the spelling of the SQL nor on which columns allow null.
//
// The translation works from the leaves up. Each piece of SQL becomes a term, which holds code in the language of
// package expr, and its type. Most functions are entries of one table, from which docs/reference/sql-functions.md is
// generated. The resulting [Text] remembers which SQL its code comes from, so that a message can quote the SQL.
//
// # Goroutines
//
// The package starts no goroutine and takes no lock. It evaluates only constants; the pipeline runs the generated code.
//
// # Files
//
//   - The entry points, and the generated code: translate.go, term.go, text.go.
//   - Types of columns and results: type.go, input.go, postgres.go.
//   - Constants and conversions: constant.go, convert.go, cast.go.
//   - Logic, comparison and arithmetic: operator.go, compare.go, number.go, exact.go, pieces.go.
//   - Calls, the table of functions, and hints for functions that it lacks: call.go, functions.go, missing.go.
//   - Aggregate functions: aggregate.go, statistics.go.
//   - Strings, LIKE and regular expressions: string.go, pattern.go.
//   - Times, intervals and the clock: time.go, local.go, interval.go, layout.go, clock.go.
//   - Arrays and JSON: array.go, json.go.
//   - Runtime errors in the words of SQL: wording.go.
//
// # Terms
//
// A term is a translated part of an expression. A template is code in which $1 stands for the first argument. A [Type]
// is a column's type together with what PostgreSQL's type says beyond it, such as the [Class] of an integer. A local
// time is a timestamp without time zone.
//
// # Tests
//
// translate_test.go checks properties of the generated code, such as its size and its independence of spelling, and
// fuzzes the translation. functions_test.go keeps the reference current, and checks that the scripts call each
// function. Those scripts are in scripts/testdata, and package scripts runs them in pipelines. conformance/sql compares
// answers with PostgreSQL's.
package translate
