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
package dsl
