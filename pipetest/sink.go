package pipetest

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// sink keeps the rows that a sink of the pipeline gets.
type sink struct {
	schema          *columnar.Schema
	key             []int // a table's key columns; nil for a stream
	open, committed *rows
}

// rows is a growable batch.
type rows struct {
	cols []*columnar.Buffer
	n    int
}

func newSink(n *dsl.Node) *sink {
	s := &sink{schema: n.ChangeSchema()}
	if n.Table != nil {
		s.key = []int{}
		for _, name := range n.Table.Key {
			s.key = append(s.key, s.schema.Index(name))
		}
	}
	s.open, s.committed = s.emptyRows(), s.emptyRows()
	return s
}

func (s *sink) emptyRows() *rows {
	r := &rows{}
	for _, c := range s.schema.Columns {
		r.cols = append(r.cols, columnar.NewBuffer(c.Type, 0))
	}
	return r
}

// Write implements connectors.AfterCommitSink.
func (s *sink) Write(b *columnar.Batch, _ func(int32, error)) error {
	for i, c := range s.open.cols {
		c.Gather(b.Cols[i], b.Sel)
	}
	s.open.n += b.Len()
	return nil
}

// Committed implements connectors.AfterCommitSink.
func (s *sink) Committed(context.Context) error {
	for i, c := range s.committed.cols {
		c.Gather(s.open.cols[i].Array(), nil)
	}
	s.committed.n += s.open.n
	s.open = s.emptyRows()
	return nil
}

// Aborted implements connectors.AfterCommitSink.
func (s *sink) Aborted() { s.open = s.emptyRows() }

// Close implements connectors.AfterCommitSink.
func (*sink) Close() error { return nil }

// take returns the rows committed since the last take; for a table, the last row of each key.
func (s *sink) take() *columnar.Batch {
	b := &columnar.Batch{Schema: s.schema, Rows: s.committed.n}
	for _, c := range s.committed.cols {
		b.Cols = append(b.Cols, c.Array())
	}
	s.committed = s.emptyRows()
	if s.key != nil {
		return s.lastRows(b)
	}
	return b
}

// lastRows returns the last row of each key.
func (s *sink) lastRows(b *columnar.Batch) *columnar.Batch {
	var encoder columnar.KeyEncoder
	var keys columnar.Keys
	encoder.Encode(b, s.key, 1, &keys)
	last := map[string]int32{}
	for i := range int32(b.Rows) {
		last[string(keys.Key(i))] = i
	}
	sel := slices.Sorted(maps.Values(last))
	rows := &columnar.Batch{Schema: b.Schema, Rows: len(sel)}
	for i, c := range b.Schema.Columns {
		col := columnar.NewBuffer(c.Type, len(sel))
		col.Gather(b.Cols[i], sel)
		rows.Cols = append(rows.Cols, col.Array())
	}
	return rows
}
