package dataflow

import (
	"bytes"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

var errTwoValues = errors.New("the record reaches the sink on several branches, with different values; let a split choose one branch, or give each branch its own topic")

// editedRows collects the rows of one read for a forwarding sink that has a format, and so encodes the rows anew. Each branch
// of the pipeline has its own columns, which are valid only during the push. So the rows are copied, and later put back in the
// read's order.
type editedRows struct {
	schema *columnar.Schema
	pushed []*columnar.Buffer // by column, in the order of arrival
	rows   []int32            // the row of the read that each pushed value belongs to

	// Buffers that merge reuses:
	first   []int32 // by row of the read: its first place in pushed, or the place of a null
	places  []int32 // a copy of first for one column
	repeats []int32 // the places of rows that had arrived before
	merged  []*columnar.Buffer
	cols    []arrow.Array
	a, b    []byte
}

func newEditedRows(schema *columnar.Schema) *editedRows {
	e := &editedRows{schema: schema, cols: make([]arrow.Array, len(schema.Columns))}
	for _, c := range schema.Columns {
		e.pushed = append(e.pushed, columnar.NewBuffer(c.Type, 0))
		e.merged = append(e.merged, columnar.NewBuffer(c.Type, 0))
	}
	return e
}

func (e *editedRows) add(b *columnar.Batch) {
	had := len(e.rows)
	e.rows = slices.AppendSeq(e.rows, b.Selected())
	for i, column := range e.pushed {
		if had == 0 {
			column.Reset(column.Type)
		}
		column.Gather(b.Cols[i], e.rows[had:])
	}
}

// merge returns columns in which row i is record i of a read of n records. They are valid until the next add.
// If branches disagree about a row, the values that differ are null, and the row is among the sorted conflicts.
func (e *editedRows) merge(n int) (_ []arrow.Array, conflicts []int32) {
	null := int32(len(e.rows))
	e.first, e.repeats = e.first[:0], e.repeats[:0]
	for range n {
		e.first = append(e.first, null)
	}
	inPlace := len(e.rows) == n
	for place, row := range e.rows {
		inPlace = inPlace && int(row) == place
		if e.first[row] == null {
			e.first[row] = int32(place)
		} else {
			e.repeats = append(e.repeats, int32(place))
		}
	}
	for i, column := range e.pushed {
		if inPlace {
			e.cols[i] = column.Array()
			continue
		}
		column.AppendNull()
		e.places = append(e.places[:0], e.first...)
		for _, place := range e.repeats {
			if row := e.rows[place]; !e.equal(column, e.first[row], place) {
				e.places[row] = null
				conflicts = append(conflicts, row)
			}
		}
		e.merged[i].Reset(column.Type)
		e.merged[i].Take(column, e.places)
		e.cols[i] = e.merged[i].Array()
	}
	e.rows = e.rows[:0]
	slices.Sort(conflicts)
	return e.cols, slices.Compact(conflicts)
}

func (e *editedRows) equal(column *columnar.Buffer, i, j int32) bool {
	e.a = column.Encode(e.a[:0], []int32{i})
	e.b = column.Encode(e.b[:0], []int32{j})
	return bytes.Equal(e.a, e.b)
}

// tombstonesBehind returns the tombstones b with the columns of one of n's ports, for an operator that does not implement
// operator.TombstoneSelector. The columns that the operator computes are null.
func tombstonesBehind(n *dsl.Node, port string, b *columnar.Batch) *columnar.Batch {
	if n.Op.PassesThrough {
		return b
	}
	var through map[string]string
	if port == "" && len(n.Inputs) == 1 && len(n.Op.Through) == 1 {
		through = n.Op.Through[0]
	}
	out := *b
	out.Schema, out.Cols = dsl.Edge{From: n, Port: port}.Schema(), nil
	for _, c := range out.Schema.Columns {
		if name, kept := through[c.Name]; kept {
			out.Cols = append(out.Cols, b.Cols[b.Schema.Index(name)])
		} else {
			out.Cols = append(out.Cols, columnar.NewConstant(c.Type, (*columnar.Buffer).AppendNull).Array(b.Rows))
		}
	}
	return &out
}
