package dsl

import (
	"cmp"
	"os"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// Catalog holds the operators, connectors and formats that a pipeline can use. The zero value
// has everything the program has registered, and the process's environment.
type Catalog struct {
	Operators  *operators.Registry  // nil: operators.Default
	Connectors *connectors.Registry // nil: connectors.Default
	// Formats are the codecs, by name; nil: those registered with connectors/codec.
	Formats []*codec.Format
	// Getenv finds the value of ${NAME}; nil: os.LookupEnv.
	Getenv func(name string) (string, bool)
	// ReadFile reads a file that $use names, as the function ReadFile does. With nil, Load uses that function, and
	// Parse refuses other files, since its text may come from anywhere.
	ReadFile func(path string) ([]byte, error)

	part  *pipelinePart // see ParseUpTo
	files *secretFiles
	used  usedFiles
}

// orDefault replaces nil fields with their defaults.
func (c Catalog) orDefault() Catalog {
	c.Operators = cmp.Or(c.Operators, operators.Default)
	c.Connectors = cmp.Or(c.Connectors, connectors.Default)
	if c.Formats == nil {
		c.Formats = codec.List()
	}
	if c.Getenv == nil {
		c.Getenv = os.LookupEnv
	}
	if c.files == nil {
		c.files, c.used = &secretFiles{}, usedFiles{}
	}
	return c
}

// format finds a codec by name.
func (c Catalog) format(name string) (*codec.Format, bool) {
	for _, f := range c.Formats {
		if f.Name == name {
			return f, true
		}
	}
	return nil, false
}

// verb is the part of a spec that sources, operators and sinks share.
type verb struct {
	summary, doc, example string
	fields                []spec.Field
	formats               []string // supported formats; nil if none
	format                string   // default format
	record                []connectors.Part
}

// verb looks up a verb for a node kind.
func (c Catalog) verb(k Kind, name string) (verb, bool) {
	if c.isSQL(k, name) {
		return sqlSpec, true
	}
	switch k {
	case Source:
		if s, ok := c.Connectors.Source(name); ok {
			return verb{s.Summary, s.Doc, s.Example, s.Fields, s.FormatsAmong(c.Formats), s.Default, s.Record}, true
		}
	case Operator:
		if s, ok := c.Operators.Lookup(name); ok {
			return verb{s.Summary, s.Doc, s.Example, s.Fields, nil, "", nil}, true
		}
	case Sink:
		if s, ok := c.Connectors.Sink(name); ok {
			return verb{s.Summary, s.Doc, s.Example, s.Fields, s.FormatsAmong(c.Formats), s.Default, nil}, true
		}
	}
	return verb{}, false
}

// verbs lists the verbs of a kind of node, by name.
func (c Catalog) verbs(k Kind) []string {
	var names []string
	switch k {
	case Source:
		for _, s := range c.Connectors.Sources() {
			names = append(names, s.Name)
		}
	case Operator:
		for _, s := range c.Operators.List() {
			names = append(names, s.Name)
		}
		if names != nil && c.isSQL(k, sqlVerb) { // a query needs other operators
			names = append(names, sqlVerb)
			slices.Sort(names)
		}
	case Sink:
		for _, s := range c.Connectors.Sinks() {
			names = append(names, s.Name)
		}
	}
	return names
}
