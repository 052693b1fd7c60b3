package question

import (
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
	p.chain.Steps = append(p.chain.Steps, Step{Name: "sieved", Plan: &operators.Plan{
		Output: p.Schema, Columns: [][]string{s.Columns}, PassesThrough: true, InPlace: true, KeepsEventTime: true,
		New: func() (operators.Operator, error) { return &sieving{Sieve: s}, nil },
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

type sieving struct {
	noHooks
	*Sieve
	batch columnar.Batch
}

func (s *sieving) Process(_ int, b *columnar.Batch, out operators.Output) error {
	sel := s.Select(b, s.batch.Sel[:0])
	s.batch = *b
	s.batch.Sel = sel
	if len(sel) == 0 {
		return nil
	}
	return out.Emit(&s.batch)
}
