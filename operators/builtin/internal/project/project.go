// Package project implements the stateless verbs: filter, split, unnest and the projections map, set,
// drop and rename.
//
// Each output column of a projection is an input column or is computed. Passed-through columns are not
// copied, and the source decodes them only if they are read downstream.
package project

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// computed plans the columns of a name-to-expression mapping. explain, if not nil, may
// improve an error's text.
func computed(c *verb.Reader, entries spec.Value, explain func(text string, e *expr.Error)) (columns []verb.OutColumn, notes []operators.Note) {
	schema, seen := c.Schema, map[string]bool{}
	for _, e := range entries.Map {
		if seen[e.Key] {
			c.Errorf(e.Pos, "duplicate", "column %q appears twice", e.Key)
			continue
		}
		seen[e.Key] = true
		spreads := takesMembers(c.Config, schema, e.Key)
		if name := strings.TrimSpace(e.Value.Text); !spreads && schema.Index(name) < 0 && schema.Find(name) != nil { // an object
			renamed := schema.Rename(name, e.Key)
			for _, i := range schema.Find(name) {
				columns = append(columns, verb.OutColumn{Column: renamed[i], Entry: e.Key, Input: i})
			}
			notes = append(notes, operators.Note{Name: e.Key, Text: name, Mode: string(expr.Columns)})
			continue
		}
		p, err := expr.Compile(e.Value.Text, schema, verb.ObjectOptions(e.Value))
		if err == nil && spreads {
			p, err = compileSpread(p, e, schema)
		}
		if err != nil {
			if specErr := (*expr.Error)(nil); explain != nil && errors.As(err, &specErr) {
				explain(e.Value.Text, specErr)
			}
			c.Add(verb.WithPosition(e.Value, 0, err))
			continue
		}
		notes = append(notes, verb.Note(e.Key, p))
		for _, column := range verb.ComputedAll(p, schema, schema.Place(e.Key)...) {
			column.Entry = e.Key
			if undeclared.IsNamed(column.Column) && p.Members() == nil {
				column.Type.Undeclared = spreads
			}
			columns = append(columns, column)
		}
	}
	return columns, notes
}
