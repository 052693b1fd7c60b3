// Package copysink holds what all sinks of a source of many tables share: their options, and the names of the copies.
package copysink

import (
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/spec"
)

// Fields declares the options tables and drops.
func Fields() []spec.Field {
	return []spec.Field{
		{Name: "tables", Type: spec.String,
			Doc: "in place of `table`, behind a source with `tables`: the name of each copy, with `{table}` and optionally `{schema}`, as in `\"shop.{table}\"`"},
		{Name: "drops", Type: spec.Enum, Values: []string{"keep", "apply"}, Default: "keep",
			Doc: "with `tables`: whether a table or column that the source drops is kept as `NAME__dropped`, or dropped too"},
	}
}

// Options are the values of Fields.
type Options struct {
	Template
	ApplyDrops bool
}

// Configure reads Fields. It returns nil for a sink that has the option table instead.
func Configure(in connectors.SinkInput) (*Options, error) {
	cfg := in.Config
	tables, drops := cfg.Get("tables"), cfg.Get("drops")
	switch single := cfg.Get("table").Set; {
	case single && tables.Set:
		return nil, spec.Errorf(tables.Pos, "bad-value", "set table or tables, not both")
	case single && drops.Set:
		return nil, spec.Errorf(drops.Pos, "bad-value", "drops needs tables; a sink with table drops nothing")
	case single:
		return nil, nil
	case !tables.Set:
		return nil, spec.Errorf(cfg.Pos, "missing-key", "the sink needs table, or tables behind a source of many tables")
	case in.Schema != dbcopy.Schema:
		return nil, spec.Errorf(tables.Pos, "bad-value", "tables needs a source with tables as the sink's input; for one table, write table")
	}
	template, err := ParseTemplate(tables.Text)
	if err != nil {
		return nil, spec.Errorf(tables.Pos, "bad-value", "tables %s: %v", tables.Show(), err)
	}
	return &Options{template, drops.Text == "apply"}, nil
}

// Template names the copies. It is split at its last dot, so that a dot in a source's name separates nothing.
type Template struct {
	Schema string // empty without a dot
	Table  string
}

// ParseTemplate reads `[schema.]table`. Both parts are taken as they are written, without quotes.
func ParseTemplate(text string) (Template, error) {
	dot := strings.LastIndexByte(text, '.')
	t := Template{text[:max(dot, 0)], text[dot+1:]}
	switch {
	case strings.ContainsAny(Expand(text, &dbcopy.Table{}), "{}"):
		return t, errors.New("only {table} and {schema} can stand in braces")
	case strings.ContainsAny(text, "\"`"):
		return t, errors.New("write the name without quotes; it is used exactly as it is written")
	case dot == 0 || !strings.Contains(t.Table, "{table}") || strings.Contains(t.Schema, "{table}"):
		return t, errors.New("want {table} in the table's name, as in shop.{table}")
	}
	return t, nil
}

// Name returns the name of a table's copy.
func (t Template) Name(of *dbcopy.Table) (schema, table string) {
	return Expand(t.Schema, of), Expand(t.Table, of)
}

// String returns the template as it is written.
func (t Template) String() string { return strings.TrimPrefix(t.Schema+"."+t.Table, ".") }

// Expand replaces {schema} and {table} in a text.
func Expand(text string, of *dbcopy.Table) string {
	return strings.NewReplacer("{schema}", of.Schema, "{table}", of.Name).Replace(text)
}

// Dropped returns the first of NAME__dropped, NAME__dropped_2 and so on that is not taken. It shortens NAME so that
// the result has at most maxBytes.
func Dropped(name string, maxBytes int, taken func(string) bool) string {
	suffix := "__dropped"
	for n := 2; ; n++ {
		short := strings.ToValidUTF8(name[:min(len(name), maxBytes-len(suffix))], "")
		if !taken(short + suffix) {
			return short + suffix
		}
		suffix = fmt.Sprint("__dropped_", n)
	}
}
