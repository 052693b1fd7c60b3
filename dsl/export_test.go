package dsl

// CompileSchema and WithDefaults are for the tests that see the package from
// outside, over the built-in verbs.
var CompileSchema = compileSchema

// WithDefaults is the catalog with everything that is registered.
func (c Catalog) WithDefaults() Catalog { return c.orDefault() }

// Reparsed parses the graph's file again, as the engine does for another variant.
func (g *Graph) Reparsed() (*Graph, error) { return g.reparse(g.variant) }

// Golden compares text with a file, or rewrites the file.
var Golden = golden
