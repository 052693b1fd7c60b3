// Package expr compiles the expressions of a pipeline and evaluates them over batches.
//
// The syntax and parser are expr-lang's. The types and semantics are described in
// docs/reference/expressions.md: int64 and float64 compare exactly, `/` is float division, overflow
// and bad casts are row errors, null propagates except through `== nil` and `!= nil`, and
// and/or/not are three-valued.
//
// A Program is compiled once against a schema and is immutable. Each operator instance
// creates its own Eval, which holds the scratch memory:
//
//	p, err := expr.Compile(`price * 2 > limit and kind == "click"`, schema, expr.Options{Deterministic: true})
//	...
//	ev := p.New()
//	sel, rowErrs, err := ev.Filter(batch, sel)
//
// The package knows nothing of operators, pipelines or YAML. It does not evaluate aggregate
// calls such as sum(price), but Calls finds them and CompileAround compiles what surrounds them.
//
// # How it works
//
// Compile parses the text and checks it into a tree of typed nodes. A node can be evaluated in two ways: for the
// selected rows of a batch at once (the column program), and for one row (the row interpreter). Both ways give the same
// values and the same faults. Begin with node.go, which has that contract.
//
// The package starts no goroutine. Goroutines may share a Program, but an Eval belongs to one goroutine. A lock guards
// the functions that [Register] adds.
//
// # Files
//
//   - Compiling: expr.go, compile.go, program.go, syntax.go.
//   - Calls that the caller evaluates, such as aggregates: call.go, around.go.
//   - Types and their checking: kind.go, shape.go, check*.go, exact.go, untyped.go.
//   - Evaluation and its memory: eval.go, node.go, value.go, vec.go, scratch.go, slab.go, output.go, repeats.go.
//   - Nodes for operators, columns and constants: arith_*.go, compare*.go, logic.go, choice.go, concat.go, nulls.go,
//     set.go, let.go, column.go, constant.go.
//   - Declaring and calling functions: builtin.go, apply*.go, rowcall*.go, shortcut.go.
//   - Built-in functions, and their helpers for times and decimals: fn_*.go, calendar.go, zone.go, yearless.go,
//     decimal.go.
//   - Registered Go functions: own*.go.
//   - Lists, objects, maps and JSON: nested*.go, list_column.go, map.go, presence.go, undeclared.go, json_*.go,
//     untyped_columns.go.
//   - Closures over lists, and the limits on their work: closure*.go, attempt.go, meter.go.
//   - Judging a condition without a whole row, or as the clock advances: foresee.go, terms.go, overlap.go, clock*.go.
//   - Errors and hints: errors.go, wording.go, suggest.go, sqlhints.go, secret.go.
//
// # Terms
//
// A fault is the runtime error of one row. A kind is the static family of a value, and a shape is a type together with
// the types of its parts. A vec is a column of intermediate values, and a lane is the slice of a vec that holds the
// values of a kind. A kernel runs one scalar function over columns and over single values. A strict function returns
// null if any argument is null. An untyped value, such as an element of a JSON array, has a kind that only the row
// shows.
//
// # Tests
//
// The scripts in testdata list expressions with their results or errors. differential_test.go compares the two ways of
// evaluation on random expressions, and compares the results with expr-lang's virtual machine. reference_test.go
// evaluates every example of the documentation. Package operators/builtin tests the verbs that use expressions.
package expr
