package rowbuffer

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// batchRows is the maximum size of a released batch.
const batchRows = 4096

// sorted owns the memory of released batches.
type sorted struct {
	batch  columnar.Batch
	cols   []*columnar.Buffer
	keys   columnar.Keys
	times  []int64
	pos    columnar.Positions
	traces columnar.Traces
}

func newSorted(schema *columnar.Schema) sorted {
	return sorted{batch: columnar.Batch{Schema: schema, Cols: make([]arrow.Array, len(schema.Columns))}, cols: newBlock(schema).Cols}
}

// describe returns the keys and event times of rows.
func (s *sorted) describe(b *Block, rows []int32) *columnar.Batch {
	s.keys.Gather(&b.Keys, rows)
	s.times = s.times[:0]
	for _, i := range rows {
		s.times = append(s.times, b.Times[i])
	}
	return &columnar.Batch{Schema: s.batch.Schema, Rows: len(rows), EventTime: s.times, Keys: &s.keys}
}

func (s *sorted) take(b *Block, rows []int32, o *origins) *columnar.Batch {
	for i, c := range s.cols {
		c.Reset(c.Type)
		c.Take(b.Cols[i], rows)
		s.batch.Cols[i] = c.Array()
	}
	d := s.describe(b, rows)
	s.batch.Rows = d.Rows
	s.batch.EventTime = d.EventTime
	s.batch.Keys = d.Keys
	s.batch.Traces = s.traces.Gather(&b.Traces, rows)
	s.batch.Pos = b.positions(&s.pos, rows, o)
	return &s.batch
}
