// Package trialsink keeps in memory the rows that a sink gets in an engine.Trial.
package trialsink

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// Sink keeps rows of a node's ChangeSchema.
type Sink struct {
	node                      *dsl.Node
	cols                      []*columnar.Buffer
	taken, committed, written int // counts of the rows in cols, ascending
}

// New returns an empty Sink that stands in for n.
func New(n *dsl.Node) *Sink {
	s := &Sink{node: n}
	for _, c := range n.ChangeSchema().Columns {
		s.cols = append(s.cols, columnar.NewBuffer(c.Type, 0))
	}
	return s
}

// Write implements connectors.AfterCommitSink.
func (s *Sink) Write(b *columnar.Batch, _ func(int32, error)) error {
	for i, c := range s.cols {
		c.Gather(b.Cols[i], b.Sel)
	}
	s.written += b.Len()
	return nil
}

// Committed implements connectors.AfterCommitSink.
func (s *Sink) Committed(context.Context) error {
	s.committed = s.written
	return nil
}

// Aborted implements connectors.AfterCommitSink.
func (s *Sink) Aborted() {
	s.written = s.committed
	for _, c := range s.cols {
		c.Truncate(s.committed)
	}
}

// Close implements connectors.AfterCommitSink.
func (*Sink) Close() error { return nil }

// Take selects the rows committed since the last Take; for a table, the last change of each key. The batch
// always has a Sel, and is valid until the next Write.
func (s *Sink) Take() *columnar.Batch {
	b := &columnar.Batch{Schema: s.node.ChangeSchema(), Rows: s.written}
	for _, c := range s.cols {
		b.Cols = append(b.Cols, c.Array())
	}
	sel := make([]int32, 0, s.committed-s.taken)
	for ; s.taken < s.committed; s.taken++ {
		sel = append(sel, int32(s.taken))
	}
	if s.node.Table != nil {
		sel = lastRows(b, sel, s.node.Table.Key)
	}
	return b.Select(sel)
}

// lastRows returns the last row of each key among sel.
func lastRows(b *columnar.Batch, sel []int32, key []string) []int32 {
	var columns []int
	for _, name := range key {
		columns = append(columns, b.Schema.Index(name))
	}
	var keys columnar.Keys
	new(columnar.KeyEncoder).Encode(b, columns, 1, &keys)
	last := map[string]int32{}
	for _, row := range sel {
		last[string(keys.Key(row))] = row
	}
	sel = slices.AppendSeq(sel[:0], maps.Values(last)) // not nil, which would select all rows
	slices.Sort(sel)
	return sel
}
