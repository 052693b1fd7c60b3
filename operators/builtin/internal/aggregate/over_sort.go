package aggregate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
)

var errStoredRowFails = errors.New("over: an expression now fails for a row that it has accepted; if a function has changed, run with --rebuild-state")

// sortedRows holds the present rows of some partitions, one partition after the other, each in its order. A row is
// an index into that sequence.
type sortedRows struct {
	plan       *overPlan
	partitions []rowSpan
	order      []sortedRow
	rowOf      []int32 // by present entry: its row

	values []*columnar.Buffer // by overPlan.programs, and then by row
	arrays []arrow.Array      // values, as arrays

	peerGroup    []int32 // by row: numbers the runs of rows that tie in the order
	peerStarts   []int32 // the first row of each peer group, and then the number of rows
	starts, ends []int32 // by row: its frame

	counted       []int32 // the rows that match the condition of a positional call
	countedBefore []int32 // by row: how many counted rows precede it

	eval     *verb.Evaluator
	sorter   *verb.Sorter
	decoded  []*columnar.Buffer
	unsorted []*columnar.Buffer // like values, by sortedRow.index
	keys     *columnar.Keys     // the sort keys, by sortedRow.index
	indexes  []int32
}

type sortedRow struct {
	head         [2]uint64 // the first bytes of the sort key and values, which decide most comparisons
	entry, index int32
}

func newSortedRows(p *overPlan) *sortedRows {
	s := &sortedRows{plan: p, eval: verb.NewEvaluator(p.programs()), sorter: p.order.Sorter(), decoded: verb.NewBuffers(p.input.Columns)}
	for _, program := range p.programs() {
		s.values = append(s.values, columnar.NewBuffer(program.Type(), 0))
		s.unsorted = append(s.unsorted, columnar.NewBuffer(program.Type(), 0))
	}
	return s
}

// frameOf returns the frame of a row, which may be empty.
func (s *sortedRows) frameOf(row int32) rowSpan {
	return rowSpan{s.starts[row], max(s.starts[row], s.ends[row])}
}

// load replaces the rows with the present entries of r, sorts them, and finds their frames.
func (s *sortedRows) load(r *overRows) error {
	s.list(r)
	if len(s.order) == 0 {
		return nil
	}
	if err := s.evaluate(r); err != nil {
		return err
	}
	s.sort(r)
	s.findPeers()
	s.starts, s.ends = zeroed(s.starts, len(s.order)), zeroed(s.ends, len(s.order))
	for _, p := range s.partitions {
		s.plan.frame.from.locate(s, p, s.starts)
		s.plan.frame.to.locate(s, p, s.ends)
	}
	return nil
}

func (s *sortedRows) list(r *overRows) {
	s.partitions, s.order = s.partitions[:0], slices.Grow(s.order[:0], len(r.entries))
	for _, p := range r.partitions {
		from := len(s.order)
		for i := p.from; i < p.to; i++ {
			if r.entries[i].present {
				s.order = append(s.order, sortedRow{entry: int32(i), index: int32(len(s.order))})
			}
		}
		s.partitions = append(s.partitions, rowSpan{int32(from), int32(len(s.order))})
	}
}

// evaluate decodes the rows and runs the programs on them. It leaves the results in s.unsorted.
func (s *sortedRows) evaluate(r *overRows) error {
	resetAll(s.unsorted)
	for rows := range slices.Chunk(s.order, verb.ResultBatch) {
		resetAll(s.decoded)
		for _, row := range rows {
			if err := columnar.DecodeKey(r.entries[row.entry].values(), s.decoded); err != nil {
				return fmt.Errorf("over: a row in state: %w", err)
			}
		}
		computed, sel, err := s.eval.Run(&columnar.Batch{Schema: s.plan.input, Cols: arraysOf(s.decoded), Rows: len(rows)}, &failedRows{})
		if len(sel) < len(rows) {
			return cmp.Or(err, errStoredRowFails)
		}
		for i, values := range computed {
			s.unsorted[i].Gather(values, sel)
		}
	}
	return nil
}

// sort orders each partition, and breaks ties by the rows' values, unless any order will do.
func (s *sortedRows) sort(r *overRows) {
	s.indexes = statekey.Iota(slices.Grow(s.indexes[:0], len(s.order)), len(s.order))
	s.keys = s.sorter.Encode(arraysOf(s.unsorted[len(s.plan.compute.programs):]), len(s.order), s.indexes)
	for i, row := range s.order {
		var head [16]byte
		n := copy(head[:], s.keys.Key(row.index))
		copy(head[n:], r.entries[row.entry].values())
		s.order[i].head = [2]uint64{binary.BigEndian.Uint64(head[:]), binary.BigEndian.Uint64(head[8:])}
	}
	compare := func(a, b sortedRow) int {
		switch {
		case a.head[0] != b.head[0]:
			return cmp.Compare(a.head[0], b.head[0])
		case a.head[1] != b.head[1]:
			return cmp.Compare(a.head[1], b.head[1])
		}
		if order := bytes.Compare(s.keys.Key(a.index), s.keys.Key(b.index)); order != 0 {
			return order
		}
		if len(s.plan.identity) == 0 && !r.unsorted { // the entries are in the order of their values
			return cmp.Compare(a.entry, b.entry)
		}
		return cmp.Or(bytes.Compare(r.entries[a.entry].values(), r.entries[b.entry].values()), cmp.Compare(a.entry, b.entry))
	}
	for _, p := range s.partitions {
		if !s.plan.anyOrder {
			slices.SortFunc(s.order[p.from:p.to], compare)
		}
	}
	s.rowOf = zeroed(s.rowOf, len(r.entries))
	for i, row := range s.order {
		s.indexes[i], s.rowOf[row.entry] = row.index, int32(i)
	}
	resetAll(s.values)
	for i, values := range s.values {
		values.Take(s.unsorted[i], s.indexes)
	}
	s.arrays = arraysOf(s.values)
}

func (s *sortedRows) findPeers() {
	s.peerGroup, s.peerStarts = zeroed(s.peerGroup, len(s.order)), s.peerStarts[:0]
	for _, p := range s.partitions {
		for row := p.from; row < p.to; row++ {
			if row == p.from || !bytes.Equal(s.keys.Key(s.indexes[row]), s.keys.Key(s.indexes[row-1])) {
				s.peerStarts = append(s.peerStarts, row)
			}
			s.peerGroup[row] = int32(len(s.peerStarts) - 1)
		}
	}
	s.peerStarts = append(s.peerStarts, int32(len(s.order)))
}

func resetAll(buffers []*columnar.Buffer) {
	for _, b := range buffers {
		b.Reset(b.Type)
	}
}

func arraysOf(buffers []*columnar.Buffer) []arrow.Array {
	arrays := make([]arrow.Array, len(buffers))
	for i, b := range buffers {
		arrays[i] = b.Array()
	}
	return arrays
}
