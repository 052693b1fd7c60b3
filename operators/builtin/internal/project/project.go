// Package project implements the stateless verbs: filter, split, unnest and the projections map, set,
// drop and rename.
//
// Each output column of a projection is an input column or is computed. Passed-through columns are not
// copied, and the source decodes them only if they are read downstream.
package project

import (
	"errors"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

// outColumn is an output column of a projection.
type outColumn struct {
	columnar.Column
	entry   string        // the mapping key that produced it, if any
	input   int           // the input column, if program is nil
	program *expr.Program // computes it
}

// passThrough returns all input columns unchanged.
func passThrough(schema *columnar.Schema) []outColumn {
	columns := make([]outColumn, len(schema.Columns))
	for i, c := range schema.Columns {
		columns[i] = outColumn{Column: c, input: i}
	}
	return columns
}

// computed plans the columns of a name-to-expression mapping. explain, if not nil, may
// improve an error's text.
func computed(c *verb.Reader, entries spec.Value, explain func(text string, e *expr.Error)) (columns []outColumn, notes []operators.Note) {
	schema, seen := c.Schema, map[string]bool{}
	for _, e := range entries.Map {
		if seen[e.Key] {
			c.Errorf(e.Pos, "duplicate", "column %q appears twice", e.Key)
			continue
		}
		seen[e.Key] = true
		if name := strings.TrimSpace(e.Value.Text); schema.Index(name) < 0 && schema.Find(name) != nil { // an object
			renamed := schema.Rename(name, e.Key)
			for _, i := range schema.Find(name) {
				columns = append(columns, outColumn{Column: renamed[i], entry: e.Key, input: i})
			}
			notes = append(notes, operators.Note{Text: e.Key + ": " + name, Mode: string(expr.Columns)})
			continue
		}
		p, err := expr.Compile(e.Value.Text, schema, expr.Options{Deterministic: true, Zone: e.Value.Zone, FloatLists: e.Value.FloatLists})
		if err != nil {
			if specErr := (*expr.Error)(nil); explain != nil && errors.As(err, &specErr) {
				explain(e.Value.Text, specErr)
			}
			c.Add(verb.WithPosition(e.Value, 0, err))
			continue
		}
		notes = append(notes, verb.Note(e.Key, p))
		column := outColumn{Column: columnar.Member(p.Type(), schema.Place(e.Key)...), entry: e.Key, program: p}
		if name, ok := p.Column(); ok {
			column.input, column.program = schema.Index(name), nil
		}
		columns = append(columns, column)
	}
	return columns, notes
}

// planColumns plans a projection with the given output columns.
func planColumns(in *columnar.Schema, columns []outColumn, notes []operators.Note) (*operators.Plan, error) {
	var programs []*expr.Program
	from := make([]int, len(columns))
	named := make([]columnar.Column, len(columns))
	through := map[string]string{}
	for i, c := range columns {
		named[i], from[i] = c.Column, c.input
		if c.program != nil {
			programs = append(programs, c.program)
			from[i] = -len(programs)
		} else {
			through[c.Name] = in.Columns[c.input].Name
		}
	}
	output, err := columnar.NewSchema(named...)
	if err != nil {
		return nil, err
	}
	return &operators.Plan{
		Output:         output,
		Columns:        [][]string{verb.ColumnsOf(in, programs)},
		Through:        []map[string]string{through},
		InPlace:        true,
		Class:          operators.Exact,
		MayFail:        verb.AnyMayFail(programs),
		Notes:          notes,
		KeepsEventTime: true,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			return &projector{schema: output, from: from, eval: verb.NewEvaluator(programs), cols: make([]arrow.Array, len(from))}, nil
		},
	}, nil
}

// projector runs a projection.
type projector struct {
	verb.NoHooks
	schema *columnar.Schema
	from   []int // by column: a column of the input, or -1-i for what the i-th program computes
	eval   *verb.Evaluator
	cols   []arrow.Array
}

func (r *projector) Process(_ int, b *columnar.Batch, out operators.Output) error {
	computed, sel, err := r.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	c := *b
	if len(sel) < b.Len() {
		c = *b.Select(sel)
	}
	for i, from := range r.from {
		if from < 0 {
			r.cols[i] = computed[-1-from]
		} else {
			r.cols[i] = b.Cols[from]
		}
	}
	c.Schema, c.Cols = r.schema, r.cols
	return out.Emit(&c)
}
