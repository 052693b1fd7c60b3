package dsl

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// alignVerb names the implicit operator that gives rows the schema of the input that merges them.
const alignVerb = "align"

// insertAlignments puts an align operator on each merged edge whose schema is not that of its input,
// so that all edges into an input have equal schemas.
func (r *reader) insertAlignments() {
	var drafts []*draft
	for _, d := range r.drafts {
		for input, edges := range d.Inputs {
			if len(edges) < 2 || d.broken {
				continue
			}
			m, ok := r.merge(d, input, edges)
			for i, e := range edges {
				if ok && !e.Schema().Equal(m.schema) {
					a := r.alignment(d, e, m.schema)
					drafts, edges[i] = append(drafts, a), Edge{From: a.Node}
				}
			}
		}
		drafts = append(drafts, d)
	}
	r.drafts = drafts
}

// alignment returns the node that converts the rows of e for the consumer d.
func (r *reader) alignment(d *draft, e Edge, to *columnar.Schema) *draft {
	name := e.String() + "." + alignVerb // user names cannot contain a dot
	for n := 2; r.byName[name] != nil; n++ {
		name = fmt.Sprintf("%s.%s%d", e, alignVerb, n)
	}
	var from []int
	through := map[string]string{}
	for _, c := range to.Columns {
		from, through[c.Name] = append(from, e.Schema().Index(c.Name)), c.Name
	}
	rows, _ := r.arriving(d, e)
	a := &draft{fromPos: d.fromPos, verbPos: d.verbPos, decided: rows.decided, late: rows.late, Node: &Node{
		Name: name, Kind: Operator, Verb: alignVerb, Pos: d.Pos, Config: spec.Config{Pos: d.Pos}, Inputs: [][]Edge{{e}},
		Schema: to, HasEventTime: rows.eventTime, Table: rows.table,
		Op: &operators.Plan{
			Output: to, Columns: [][]string{{}}, Through: []map[string]string{through},
			Class: operators.Exact, KeepsEventTime: true, KeepsTraces: true, InPlace: true,
			New: func() (operators.Operator, error) { return &aligner{schema: to, from: from}, nil },
		},
	}}
	r.ports(a, nil, operators.PlanInput{Inputs: []*columnar.Schema{e.Schema()}, Tables: []*operators.Table{rows.table}})
	r.byName[name] = a
	return a
}

// aligner reorders columns. It copies no values: |null does not affect their layout.
type aligner struct {
	schema *columnar.Schema
	from   []int // by column, its position in the input
	cols   []arrow.Array
}

func (a *aligner) Process(_ int, b *columnar.Batch, out operators.Output) error {
	return out.Emit(a.align(b))
}

// SelectTombstones implements operator.TombstoneSelector.
func (a *aligner) SelectTombstones(b *columnar.Batch, emit func(string, *columnar.Batch) error) error {
	return emit("", a.align(b))
}

func (a *aligner) align(b *columnar.Batch) *columnar.Batch {
	a.cols = a.cols[:0]
	for _, i := range a.from {
		a.cols = append(a.cols, b.Cols[i])
	}
	c := *b
	c.Schema, c.Cols = a.schema, a.cols
	return &c
}

func (*aligner) Open(*operators.Context) error                      { return nil }
func (*aligner) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (*aligner) Watermark(int64, operators.Output) error            { return nil }
func (*aligner) Close() error                                       { return nil }

var _ operator.TombstoneSelector = (*aligner)(nil)
