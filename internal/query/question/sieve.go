package question

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Sieve leaves out rows before the query sees them.
type Sieve struct {
	// Select returns the rows of b that stay, as a Sel. It can append to spare and read Columns, and calls can overlap.
	Select  func(b *columnar.Batch, spare []int32) []int32
	Columns []string
	// Required lists those of Columns in which Select leaves no null.
	Required []string
	// Key, if set, then makes the stream a table. A source's own table would let a row that is left out replace one that stays.
	Key []string
}

func (p *planner) planSieve() error {
	p.sieve(SieveStep, p.Sieve)
	if p.Sieve == nil || p.Sieve.Key == nil {
		return nil
	}
	key := spec.Value{Type: spec.Names, Set: true}
	for _, name := range p.Sieve.Key {
		key.Names = append(key.Names, spec.Value{Set: true, Text: name})
	}
	err := p.add(LatestStep, "table", map[string]spec.Value{"key": key})
	p.Table, p.EventTime = &operators.Table{Key: p.Sieve.Key}, false
	return err
}

// sieve adds the step of s, which can be nil.
func (p *planner) sieve(name string, s *Sieve) {
	if s == nil {
		return
	}
	schema := p.Schema
	if s.Required != nil {
		columns := slices.Clone(schema.Columns)
		for i, c := range columns {
			columns[i].Type.Nullable = c.Type.Nullable && !slices.Contains(s.Required, c.Name)
		}
		schema, _ = columnar.NewSchema(columns...) // they have the names of a valid one
	}
	step := viewStep(name, schema, s.Columns, func() func(*columnar.Batch) error {
		var spare []int32
		return func(b *columnar.Batch) error {
			spare = slices.Grow(spare, b.Rows)
			b.Sel = s.Select(b, spare)
			b.Schema = schema
			return nil
		}
	})
	if s.Required != nil { // only rows of the same types pass through
		step.Plan.PassesThrough, step.Plan.Through = false, []map[string]string{{}}
		for _, column := range schema.Names() {
			step.Plan.Through[0][column] = column
		}
	}
	p.chain.Steps, p.Schema = append(p.chain.Steps, step), schema
}
