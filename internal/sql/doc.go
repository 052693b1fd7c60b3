// Package sql lowers a SELECT to the ordinary operators of a pipeline, which it calls the query's parts.
//
// It works in four passes:
//
//  1. The binder resolves names to numbered columns, and builds a tree of nodes. Subqueries become joins.
//  2. push moves conditions towards the inputs, and orders the joins.
//  3. require finds the columns that are read.
//  4. The emitter turns each node into parts. Only this pass knows types, keys and event time: it asks the Host.
//
// What it emits is a storage format (ADR 43). No name and no order in a part with state may depend on an alias,
// on the number of a column, or on the order of the select list.
//
// Package syntax parses the SELECT, and package translate turns its expressions into those of a pipeline. Package dsl
// implements the [Host], and plans each part. So SQL has no runtime of its own.
//
// # Goroutines
//
// The package starts no goroutine and takes no lock. Each call of [Lower] has its own binder and emitter.
//
// # Files
//
// A file of a node has that node's push, require and emit.
//
//   - The entry point, and what callers supply: lower.go, host.go, prompt.go.
//   - Binding queries, clauses and names: binder.go, query.go, select.go, from.go, grouping.go, subtotal.go, names.go.
//   - Bound expressions and conditions: expression.go, terms.go.
//   - Subqueries: subquery.go, attachment.go.
//   - The interface of nodes, and the simple nodes: node.go, scan.go, values.go, filter.go, compute.go, union.go,
//     unnest.go, shared.go.
//   - Joins and their order: join*.go, product.go.
//   - Aggregates, also those that were added after input was deleted: group.go, lacking.go.
//   - The digits of wide products, for a later rounding: pieces.go.
//   - Windows of event time: window*.go, interval.go.
//   - Window functions: over.go, top.go, trailing.go.
//   - Emitting parts: emitter.go, rows.go, result.go.
//   - Advice on state that grows: growth.go, cheapform.go.
//
// # Terms
//
// A node is a step of a query, and a part is an operator that a node emits. A term is one of the conditions that AND
// joins. A field is a column as the query names it. A product is a run of inner joins whose order is still open. An
// attachment joins the rows of an outer query with summaries of a subquery's rows. A prompt is a query from outside a
// pipeline file.
//
// # Tests
//
// lower_test.go runs the scripts in testdata: answers.txt has queries with their rows, parts.txt with their parts, and
// refusals.txt with their errors. dsl/testdata/sql records the plans that state depends on. conformance/sql compares
// random SELECTs with PostgreSQL, and conformance/tpch compares the queries of TPC-H with DuckDB.
package sql
