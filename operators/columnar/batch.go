package columnar

import (
	"iter"
	"math"
	"sort"

	"github.com/apache/arrow-go/v18/arrow"
)

// The bounds of event time. A watermark of MaxTime means that nothing follows.
const (
	MinTime int64 = math.MinInt64
	MaxTime int64 = math.MaxInt64
)

// Batch is a set of rows processed together, typically 1 to 8 thousand.
//
// Ownership: the callee borrows a Batch, and everything it refers to, for one call. It must
// copy what it keeps and must not modify the batch. A filter emits a copy of the struct
// with a different Sel, which shares the columns.
//
// Rows outside Sel are in the columns but not in the stream. Their values must not affect results or
// cause errors. (Computing on them is fine where that is cheaper and cannot fail.)
type Batch struct {
	Schema *Schema
	Cols   []arrow.Array // one per schema column, each Rows long
	Rows   int           // physical rows in the columns
	Sel    []int32       // selected rows, ascending; nil means all of 0..Rows-1. Set it with Select

	// EventTime is each row's event time in microseconds; nil where the source
	// declares none. map cannot drop it.
	EventTime []int64

	// Before is the watermark of each row's source partition just before that row. The first
	// operator that needs event time decides lateness by it; further downstream it is nil.
	Before []int64

	// Back marks the rows of a table that are retractions. An update is a retraction directly
	// followed by the new row. Nil means no retractions, and streams never have any.
	Back []bool

	// Unchanged lists the values that the updates of a table source leave out, because the table
	// has them already. They are null in Cols. The table fills them in, so further downstream
	// Unchanged is empty.
	Unchanged Cells

	// Keys is set by the exchange upstream of a keyed operator and nil elsewhere.
	Keys *Keys

	// Pos records where each row came from. Nil in chains that can neither fail nor break ties.
	Pos *Positions

	// Traces holds the trace contexts of the rows; nil if none has one. See
	// operators.Plan.KeepsTraces.
	Traces *Traces
}

// Keys holds each row's grouping key, as encoded by KeyEncoder, with its hash and state
// partition. Entries for rows outside Sel are undefined.
type Keys struct {
	Off       []int32 // Rows+1 long; the key of row i is Data[Off[i]:Off[i+1]]
	Data      []byte
	Hash      []uint64 // xxh3 of the key
	Partition []int32  // state partition of the key
}

// Key returns the encoded key of row i without copying it.
func (k *Keys) Key(i int32) []byte { return k.Data[k.Off[i]:k.Off[i+1]] }

// Positions names the source record of each row.
type Positions struct {
	Source    string  // the source node's name
	Split     string  // the source's split, for a topic "topic/partition"
	Partition int32   // the split's index, for tie breaks
	Offset    []int64 // Rows long: log offset, byte offset or row number in the split
	// Reading numbers, from 1, the snapshots of a table source that is always read in full,
	// such as a reference file. See operator.Completer.
	Reading int64
	// Overtaken is set if the split has grown since a split with a higher Partition was written. The rows can then be
	// newer than rows that win a tie against them.
	Overtaken bool
	// From is set downstream of a keyed operator, where a batch mixes splits. It is Rows long
	// and replaces Source, Split and Partition. Origins reads either form.
	From []Origin
}

// Len returns the number of selected rows.
func (b *Batch) Len() int {
	if b.Sel != nil {
		return len(b.Sel)
	}
	return b.Rows
}

// Selected iterates over the physical indexes of the selected rows, ascending.
func (b *Batch) Selected() iter.Seq[int32] {
	return func(yield func(int32) bool) {
		if b.Sel == nil {
			for i := range int32(b.Rows) {
				if !yield(i) {
					return
				}
			}
			return
		}
		for _, i := range b.Sel {
			if !yield(i) {
				return
			}
		}
	}
}

// Select returns a view of b with only the rows in sel; none if sel is empty or nil. It
// copies neither the columns nor sel.
func (b *Batch) Select(sel []int32) *Batch {
	c := *b
	c.Sel = sel
	if sel == nil {
		c.Sel = noRows
	}
	return &c
}

// noRows is the empty selection. A nil Sel means all rows, so a selection built with append
// would otherwise select everything when nothing matched.
var noRows = []int32{}

// Cell locates a value in a batch.
type Cell struct{ Row, Column int32 }

// Cells is a set of cells, sorted by row and then by column.
type Cells []Cell

// Of returns the cells of one row.
func (c Cells) Of(row int32) Cells {
	from := sort.Search(len(c), func(i int) bool { return c[i].Row >= row })
	end := from
	for end < len(c) && c[end].Row == row {
		end++
	}
	return c[from:end]
}

// Gather returns the cells of a batch that consists of the given rows. It reuses the memory of into.
func (c Cells) Gather(into Cells, rows []int32) Cells {
	into = into[:0]
	if len(c) == 0 {
		return into
	}
	for j, i := range rows {
		for _, cell := range c.Of(i) {
			into = append(into, Cell{int32(j), cell.Column})
		}
	}
	return into
}
