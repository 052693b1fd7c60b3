// Package manual describes the registered verbs, formats and functions for the command list.
// Its texts are the Markdown of their declarations; Plain prepares them for a terminal.
package manual

import (
	"regexp"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/text/fielddoc"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// Entry is a line of the index. A name can have entries of several kinds, as topic has.
type Entry struct {
	Kind    string `json:"kind"`
	Name    string `json:"name"`
	Summary string `json:"summary"`
}

// Page is all that is declared about an entry.
type Page struct {
	Entry
	Doc        string   `json:"doc,omitempty"`
	Signatures []string `json:"signatures,omitempty"`
	Formats    []string `json:"formats,omitempty"`
	Fields     []Field  `json:"fields,omitempty"`
	Record     []Field  `json:"record,omitempty"` // the metadata that a source offers
	Example    string   `json:"example,omitempty"`
}

// Field is a key of a verb or format. Nested keys have names such as window.tumbling.
type Field struct {
	Name     string `json:"name"`
	Type     string `json:"type"`
	Required bool   `json:"required,omitempty"`
	Default  string `json:"default,omitempty"`
	Doc      string `json:"doc"`
}

// Pages returns the pages of everything that this program has registered.
func Pages() []Page {
	var all []Page
	for _, s := range connectors.Default.Sources() {
		p := verb(Entry{"source", s.Name, s.Summary}, s.Doc, s.Example, s.Fields, s.FormatsAmong(codec.List()))
		for _, part := range s.Record {
			if part.Members {
				part.Name += `["name"]`
			}
			p.Record = append(p.Record, Field{Name: part.Name, Type: part.Type.String(), Doc: fielddoc.Sentence(part.Doc)})
		}
		all = append(all, p)
	}
	for _, s := range operators.Default.List() {
		all = append(all, verb(Entry{"operator", s.Name, s.Summary}, s.Doc, s.Example, s.Fields, nil))
	}
	for _, s := range connectors.Default.Sinks() {
		all = append(all, verb(Entry{"sink", s.Name, s.Summary}, s.Doc, s.Example, s.Fields, s.FormatsAmong(codec.List())))
	}
	for _, f := range expr.Functions() {
		all = append(all, function(f))
	}
	for _, f := range codec.List() {
		all = append(all, verb(Entry{"format", f.Name, f.Summary}, f.Doc, formatExample(f), f.Fields, nil))
	}
	return all
}

var aggregateItem = regexp.MustCompile("(?m)^- `([^`]+)`: (.*)$")

// Aggregate returns the page of an aggregate function such as avg. These are no functions of
// expressions: the verb aggregate documents them, in a list.
func Aggregate(name string) (Page, bool) {
	if s, ok := operators.Default.Lookup("aggregate"); ok {
		var found []string
		for _, m := range aggregateItem.FindAllStringSubmatch(s.Doc, -1) {
			if strings.HasPrefix(m[1], name+"(") {
				found = m
			} else if found == nil && strings.Contains(m[2], "`"+name+"(x)`") { // a shorthand
				found = []string{"", name + "(x)", m[2]}
			}
		}
		if found != nil {
			return Page{Entry: Entry{"aggregate function", name, fielddoc.Sentence(found[2])}, Example: "aggregate:\n  compute:\n    result: " + found[1]}, true
		}
	}
	return Page{}, false
}

func verb(e Entry, doc, example string, declared []spec.Field, formats []string) Page {
	p := Page{Entry: e, Doc: strings.TrimSpace(doc), Formats: formats, Fields: fields("", declared), Example: strings.Trim(example, "\n")}
	if len(declared) == 1 && declared[0].Primary && (declared[0].Type == spec.ExprMap || declared[0].Type == spec.StringMap) {
		// The user chooses the keys, so the field's own name is never written.
		p.Fields[0].Name, p.Fields[0].Doc = e.Name, "A mapping of "+declared[0].Doc+"."
	}
	return p
}

func fields(prefix string, declared []spec.Field) (all []Field) {
	for _, f := range declared {
		all = append(all, Field{prefix + f.Name, fielddoc.Type(f), f.Required, f.Default, fielddoc.Text(f)})
		all = append(all, fields(prefix+f.Name+".", f.Fields)...)
	}
	return all
}

func function(f expr.Function) Page {
	var doc, examples []string
	if f.Nulls != "" {
		doc = append(doc, "Null: "+f.Nulls+".")
	}
	if f.Errors != "" {
		doc = append(doc, "A row fails on "+f.Errors+".")
	}
	for _, e := range f.Examples {
		examples = append(examples, e.Expr+"\n  = "+e.Result)
	}
	return Page{Entry: Entry{"function", f.Name, f.Doc}, Doc: strings.Join(doc, " "), Signatures: f.Signatures, Example: strings.Join(examples, "\n")}
}

// formatExample shows a format with each option that has an example.
func formatExample(f *codec.Format) string {
	var options strings.Builder
	for _, field := range f.Fields {
		if field.Example != "" {
			options.WriteString("\n    " + field.Name + ": " + field.Example)
		}
	}
	if options.Len() == 0 {
		return "format: " + f.Name
	}
	return "format:\n  " + f.Name + ":" + options.String()
}
