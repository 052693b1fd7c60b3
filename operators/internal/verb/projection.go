package verb

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// OutColumn is an output column of a projection.
type OutColumn struct {
	columnar.Column
	Entry   string        // the mapping key that produced it, if any
	Input   int           // the input column, if Program is nil
	Program *expr.Program // computes it
	member  int           // of the program's objects, if it has Members
	Without []string      // the members that a json column loses
}

// PassThrough returns all input columns unchanged.
func PassThrough(schema *columnar.Schema) []OutColumn {
	columns := make([]OutColumn, len(schema.Columns))
	for i, c := range schema.Columns {
		columns[i] = OutColumn{Column: c, Input: i}
	}
	return columns
}

// Computed returns the column with a path that holds the results of a program over schema.
func Computed(p *expr.Program, schema *columnar.Schema, path ...string) OutColumn {
	column := OutColumn{Column: columnar.Member(p.Type(), path...), Program: p}
	if name, ok := p.Column(); ok {
		column.Input, column.Program = schema.Index(name), nil
	}
	return column
}

// ComputedAll is Computed for a program that may have Members, each of which gets a column.
func ComputedAll(p *expr.Program, schema *columnar.Schema, path ...string) (columns []OutColumn) {
	if p.Members() == nil {
		return []OutColumn{Computed(p, schema, path...)}
	}
	for i, member := range p.Members() {
		columns = append(columns, OutColumn{Column: Within(path, member), Program: p, member: i})
	}
	return columns
}

// Project plans a projection with the given output columns.
func Project(in *columnar.Schema, columns []OutColumn, notes []operators.Note) (*operators.Plan, error) {
	var programs []*expr.Program
	from := make([]int, len(columns))
	named := make([]columnar.Column, len(columns))
	through := map[string]string{}
	for i, c := range columns {
		named[i], from[i] = c.Column, c.Input
		if c.Program != nil {
			if c.member == 0 {
				programs = append(programs, c.Program)
			}
			from[i] = -len(programs)
		} else {
			through[c.Name] = in.Columns[c.Input].Name
		}
	}
	output, err := columnar.NewSchema(named...)
	if err != nil {
		return nil, err
	}
	return &operators.Plan{
		Output:         output,
		Columns:        [][]string{ColumnsOf(in, programs)},
		Through:        []map[string]string{through},
		InPlace:        true,
		Class:          operators.Exact,
		MayFail:        AnyMayFail(programs),
		Notes:          notes,
		KeepsEventTime: true,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			r := &projector{schema: output, from: from, programs: programs, eval: NewEvaluator(programs), cols: make([]arrow.Array, len(from))}
			for i, c := range columns {
				if c.Program != nil && c.Program.Members() != nil {
					r.members = append(r.members, &Unboxer{column: i, Member: c.member})
				}
				if len(c.Without) > 0 {
					r.removers = append(r.removers, &memberRemover{column: i, filter: undeclared.NewFilter(c.Without)})
				}
			}
			return r, nil
		},
	}, nil
}

// projector runs a projection.
type projector struct {
	NoHooks
	schema   *columnar.Schema
	from     []int // by column: a column of the input, or -1-i for what the i-th program computes
	programs []*expr.Program
	eval     *Evaluator
	cols     []arrow.Array
	members  []*Unboxer // for the columns that are members of computed objects
	removers []*memberRemover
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
	r.project(&c, computed, false)
	return out.Emit(&c)
}

// project replaces the columns of an input batch with the output's, given the results of the programs.
func (r *projector) project(b *columnar.Batch, computed []arrow.Array, tombstones bool) {
	for i, from := range r.from {
		if from < 0 {
			r.cols[i] = computed[-1-from]
		} else {
			r.cols[i] = b.Cols[from]
		}
	}
	for _, m := range r.members {
		t := r.schema.Columns[m.column].Type
		t.Nullable = t.Nullable || tombstones
		r.cols[m.column] = m.Unbox(r.cols[m.column], t)
	}
	for _, m := range r.removers {
		r.cols[m.column] = m.remove(r.cols[m.column], r.schema.Columns[m.column].Type)
	}
	b.Schema, b.Cols = r.schema, r.cols
}
