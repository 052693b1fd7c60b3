// Package dsl parses and validates a pipeline file into a Graph. It checks every key, type,
// name and expression against the registered verbs and propagates schemas from sources to
// sinks. It never runs anything.
//
//	graph, err := dsl.Load("pipeline.yaml", dsl.Catalog{})
//	var errs spec.Errors
//	if errors.As(err, &errs) {
//		// all errors at once, each with file:line:col and a hint
//	}
//
// Lint warns about a valid Graph and Explain describes it. JSONSchema and Docs describe a Catalog.
//
// # How it works
//
// Parsing turns the YAML into a tree with positions, in which $use is resolved. It reads each source, operator and sink
// into a draft. It resolves
// the names in `from`, sorts the drafts, and has each verb plan its node from the schemas of its inputs. Later passes
// insert implicit operators and prune columns. The method reader.document in parse.go calls the passes in order.
//
// The package starts no goroutine. A running pipeline can renew its secrets from their files, so secretfiles.go has a
// lock.
//
// # Files
//
//   - Entry points and their result: parse.go, catalog.go, graph.go, upto.go.
//   - YAML, positions and errors: file.go, tree.go, locate.go, yamlerrors.go, invisible.go, jsonescapes.go,
//     borrowedkeys.go, rules.go.
//   - Values from other files: use*.go.
//   - Keys and values: node.go, common.go, config.go, value.go, scalars.go, schema.go, record.go, undeclared.go.
//   - Variables and secrets: environment.go, literal.go, redact.go, secretfiles.go, logger.go.
//   - Edges and planning: resolve.go, order.go, merge.go, plan.go, policies.go, errorport.go, forward.go, columns.go.
//   - Implicit operators: align.go, gather.go, stages.go.
//   - Tables and databases: table.go, changes.go, changefeed.go, database.go, used.go, formatzone.go.
//   - Event time and window results: eventtime.go, silence.go, dating.go, results.go, bywindow.go, maxage.go.
//   - The verb sql, which package internal/sql lowers: sql*.go.
//   - Variants of a graph: variant.go, copy.go, final.go, narrow.go, latecalls.go.
//   - Several workers: workers.go, hops.go.
//   - A pipeline's `charts` and `tests`: chart*.go, testcase.go, testrows.go, testundeclared.go, testupdate.go.
//   - Warnings and descriptions: lint*.go, costlint.go, explain*.go, excerpt.go, docs.go, jsonschema.go.
//
// # Terms
//
// A verb is the key that says what a node does, such as `filter`. A draft is a node under construction. An implicit
// operator is a node that the file does not declare. The parts of a query are the operators that its SQL becomes. A
// stage is a stateless step before or behind a keyed operator. A hop is a way that rows take from shard to shard.
//
// # Tests
//
// The files in testdata/good parse, and golden files hold their warnings and explanations. The files in testdata/bad
// are refused, and golden files hold the messages. testdata/sql records the plans of queries, which are a storage
// format. reference_test.go keeps the generated reference current, and fuzz_test.go fuzzes the parser. Package engine
// runs parsed pipelines, and package examples lints the manual's YAML.
package dsl
