package question

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Sieve leaves out rows before the query sees them.
type Sieve struct {
	// Select appends the rows of b that stay to sel. It can read Columns, and calls can overlap.
	Select  func(b *columnar.Batch, sel []int32) []int32
	Columns []string
	// Key, if set, then makes the stream a table. A source's own table would let a row that is left out replace one that stays.
	Key []string
}

func (p *planner) planSieve() error {
	s := p.Sieve
	if s == nil {
		return nil
	}
	schema := p.Schema
	p.chain.Steps = append(p.chain.Steps, Step{Name: "sieved", Plan: &operators.Plan{
		Output: p.Schema, Columns: [][]string{s.Columns}, PassesThrough: true, InPlace: true, KeepsEventTime: true,
		New: func() (operators.Operator, error) { return &sieving{keep: s.Select, schema: schema}, nil },
	}})
	if s.Key == nil {
		return nil
	}
	key := spec.Value{Type: spec.Names, Set: true}
	for _, name := range s.Key {
		key.Names = append(key.Names, spec.Value{Set: true, Text: name})
	}
	err := p.add("latest", "table", map[string]spec.Value{"key": key})
	p.Table, p.EventTime = &operators.Table{Key: s.Key}, false
	return err
}

// Narrowing leaves out rows so that some columns are never null.
type Narrowing struct {
	// Observe sees each batch first. It can read Columns, and calls can overlap.
	Observe func(b *columnar.Batch)
	Columns []string
	// Required lists those of Columns in which no null is left.
	Required []string
}

func (p *planner) narrow(step string, n *Narrowing) {
	if n == nil {
		return
	}
	columns, through := slices.Clone(p.Schema.Columns), map[string]string{}
	for i, c := range columns {
		columns[i].Type.Nullable = c.Type.Nullable && !slices.Contains(n.Required, c.Name)
		through[c.Name] = c.Name
	}
	narrow, _ := columnar.NewSchema(columns...) // they have the names of a valid one
	p.chain.Steps = append(p.chain.Steps, Step{Name: step, Plan: &operators.Plan{
		Output: narrow, Columns: [][]string{n.Columns}, Through: []map[string]string{through}, InPlace: true, KeepsEventTime: true,
		New: func() (operators.Operator, error) { return &sieving{keep: n.keep, schema: narrow}, nil },
	}})
	p.Schema = narrow
}

// keep leaves a batch without nulls as it is, so that its readers need no selection.
func (n *Narrowing) keep(b *columnar.Batch, spare []int32) []int32 {
	n.Observe(b)
	kept := *b
	for _, name := range n.Required {
		if values := b.Cols[b.Schema.Index(name)]; values.NullN() > 0 {
			all := slices.AppendSeq(spare, kept.Selected())
			kept.Sel = slices.DeleteFunc(all, func(row int32) bool { return values.IsNull(int(row)) })
		}
	}
	return kept.Sel
}

// sieving is the operator of a Sieve or a Narrowing.
type sieving struct {
	noHooks
	keep   func(b *columnar.Batch, spare []int32) []int32 // returns the new Sel, so nil is all rows
	schema *columnar.Schema
	batch  columnar.Batch
	spare  []int32 // empty, with room for all rows
}

func (s *sieving) Process(_ int, b *columnar.Batch, out operators.Output) error {
	s.spare = slices.Grow(s.spare, b.Rows)
	s.batch = *b
	s.batch.Schema, s.batch.Sel = s.schema, s.keep(b, s.spare)
	if s.batch.Len() == 0 {
		return nil
	}
	return out.Emit(&s.batch)
}
