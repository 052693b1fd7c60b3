package operators

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Row is the argument of a RowFunc and is valid until that returns. Input columns are
// addressed by the index from RowPlan.Column, added columns by the index from RowPlan.Add.
// Reading a column as the wrong type panics. Setting one with a value that it cannot hold fails the row.
type Row struct {
	b      *columnar.Batch
	i      int
	op     *perRow
	drop   bool
	state  []byte // the argument of SetState
	write  bool   // SetState was called
	misuse error  // of the first setter that failed
}

// IsNull reports whether a column of the input is null.
func (r *Row) IsNull(col int) bool { return r.b.Cols[col].IsNull(r.i) }

// Int returns an int64 column's value, or a decimal's unscaled value (1230 for 12.30); 0 if null.
func (r *Row) Int(col int) int64 {
	if ints, ok := r.b.Cols[col].(*array.Int64); ok {
		return ints.Value(r.i)
	}
	return int64(r.b.Cols[col].(*array.Decimal64).Value(r.i))
}

// Float returns the value of a float64, int64 or decimal column as a float64; 0 if null.
func (r *Row) Float(col int) float64 {
	switch a := r.b.Cols[col].(type) {
	case *array.Int64:
		return float64(a.Value(r.i))
	case *array.Decimal64:
		return columnar.DecimalToFloat(int64(a.Value(r.i)), columnar.ScaleOf(a))
	}
	return r.b.Cols[col].(*array.Float64).Value(r.i)
}

// Bool returns the value of a bool column; false if it is null.
func (r *Row) Bool(col int) bool { return r.b.Cols[col].(*array.Boolean).Value(r.i) }

// Time returns the value of a timestamp column in microseconds; 0 if it is null.
func (r *Row) Time(col int) int64 { return int64(r.b.Cols[col].(*array.Timestamp).Value(r.i)) }

// Date returns the value of a date column in days since 1970-01-01; 0 if it is null.
func (r *Row) Date(col int) int64 {
	return int64(r.b.Cols[col].(*array.Date64).Value(r.i)) / columnar.MillisPerDay
}

// Text returns a copy of the value of a string or json column; "" if it is null.
func (r *Row) Text(col int) string { return strings.Clone(r.b.Cols[col].(*array.String).Value(r.i)) }

// Bytes returns the value of a bytes column without copying it; empty if null.
func (r *Row) Bytes(col int) []byte { return r.b.Cols[col].(*array.Binary).Value(r.i) }

// EventTime returns the row's event time in microseconds; 0 if the source declares none.
func (r *Row) EventTime() int64 {
	if r.b.EventTime == nil {
		return 0
	}
	return r.b.EventTime[r.i]
}

// Drop removes the row from the stream.
func (r *Row) Drop() { r.drop = true }

// State returns the state of the row's key without copying it, or nil. It requires KeyBy.
func (r *Row) State() []byte {
	if r.write {
		return r.state
	}
	state, err := r.op.view.Get(r.b.Keys.Partition[r.i], 0, r.b.Keys.Key(int32(r.i)))
	if err != nil {
		r.op.err = err
	}
	return state
}

// SetState replaces the state of the row's key; nil removes it. It is copied.
func (r *Row) SetState(state []byte) { r.state, r.write = state, true }

// StateFloat is like State for an operator that keeps one number per key.
func (r *Row) StateFloat() (v float64, ok bool) {
	b := r.State()
	if len(b) != 8 {
		return 0, false
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(b)), true
}

// SetStateFloat is like SetState for an operator that keeps one number per key.
func (r *Row) SetStateFloat(v float64) {
	r.SetState(binary.LittleEndian.AppendUint64(nil, math.Float64bits(v)))
}

// SetInt sets an added int64, timestamp or decimal (unscaled) column. An unset column is null.
func (r *Row) SetInt(added int, v int64) {
	switch c := r.set(added, "SetInt", columnar.Int64, 1<<columnar.Timestamp|1<<columnar.Decimal); {
	case c == nil:
	case c.Type.Kind == columnar.Decimal && !columnar.IsDecimal(v):
		r.failf("column %s is %s, but SetInt got more than %d digits", r.op.added[added].Name, c.Type, columnar.DecimalDigits)
	default:
		c.AppendInt64(v)
	}
}

// SetDate sets an added date column to a day counted from 1970-01-01.
func (r *Row) SetDate(added int, days int64) {
	c := r.set(added, "SetDate", columnar.Date, 0)
	switch date, err := columnar.DateOf(days); {
	case c == nil:
	case err != nil:
		r.failf("column %s: SetDate got day %d, which is %v", r.op.added[added].Name, days, err)
	default:
		c.AppendInt64(date)
	}
}

// SetFloat sets an added float64 column.
func (r *Row) SetFloat(added int, v float64) {
	if c := r.set(added, "SetFloat", columnar.Float64, 0); c != nil {
		c.AppendFloat64(v)
	}
}

// SetBool sets an added bool column.
func (r *Row) SetBool(added int, v bool) {
	if c := r.set(added, "SetBool", columnar.Bool, 0); c != nil {
		c.AppendBool(v)
	}
}

// SetText sets an added string, bytes or json column.
func (r *Row) SetText(added int, v string) {
	if c := r.set(added, "SetText", columnar.String, 1<<columnar.Bytes|1<<columnar.JSON); c != nil {
		c.AppendString(v)
	}
}

// set returns the buffer for the row's value, discarding any value set earlier. If the column has
// neither the setter's kind nor one in the bit set others, it fails the row and returns nil.
func (r *Row) set(added int, setter string, kind columnar.Kind, others uint) *columnar.Buffer {
	if uint(added) >= uint(len(r.op.cols)) {
		r.failf("%s got the index %d, which RowPlan.Add did not return", setter, added)
		return nil
	}
	c := r.op.cols[added]
	if (1<<kind|others)>>c.Type.Kind&1 == 0 {
		r.failf("column %s is %s, but %s sets %s", r.op.added[added].Name, c.Type, setter, kind)
		return nil
	}
	c.Truncate(r.i)
	return c
}

func (r *Row) failf(format string, args ...any) {
	if r.misuse == nil {
		r.misuse = fmt.Errorf(format, args...)
	}
}

// perRow runs a RowFunc over batches.
type perRow struct {
	schema *columnar.Schema
	added  []columnar.Column
	fn     RowFunc
	view   *statestore.View
	cols   []*columnar.Buffer // of the added columns
	arrs   []arrow.Array
	sel    []int32
	row    Row
	err    error // a state error during the current row
}

func newPerRow(schema *columnar.Schema, p *RowPlan, fn RowFunc) *perRow {
	o := &perRow{schema: schema, added: p.added, fn: fn}
	for _, c := range p.added {
		o.cols = append(o.cols, columnar.NewBuffer(c.Type, 0))
	}
	return o
}

func (o *perRow) Open(ctx *Context) error {
	o.view = ctx.State
	return nil
}

func (o *perRow) Process(_ int, b *columnar.Batch, out Output) error {
	for i, c := range o.added {
		o.cols[i].Reset(c.Type)
	}
	o.sel = o.sel[:0]
	next := 0
	for n := range b.Len() {
		i := n
		if b.Sel != nil {
			i = int(b.Sel[n])
		}
		for ; next < i; next++ {
			o.fill(next)
		}
		if err := o.processRow(b, i, out); err != nil {
			return err
		}
		o.fill(i)
		next = i + 1
	}
	for ; next < b.Rows; next++ {
		o.fill(next)
	}
	if len(o.sel) == 0 {
		return nil
	}
	o.arrs = append(o.arrs[:0], b.Cols...)
	for _, c := range o.cols {
		o.arrs = append(o.arrs, c.Array())
	}
	c := b.Select(o.sel)
	c.Schema = o.schema
	c.Cols = o.arrs
	c.Keys = nil
	return out.Emit(c)
}

// processRow runs the RowFunc on row i. fill completes the columns that it leaves unset.
func (o *perRow) processRow(b *columnar.Batch, i int, out Output) error {
	o.row = Row{b: b, i: i, op: o}
	err := o.fn(&o.row)
	if o.err != nil {
		return o.err
	}
	if err == nil {
		err = o.row.misuse
	}
	if err != nil {
		o.undo(i)
		out.RowError(b, int32(i), err)
		return nil
	}
	for j, c := range o.added {
		if o.cols[j].Len() == i && !c.Type.Nullable && !o.row.drop {
			o.undo(i)
			out.RowError(b, int32(i), fmt.Errorf("column %s was not set", c.Name))
			return nil
		}
	}
	if !o.row.drop {
		o.sel = append(o.sel, int32(i))
	}
	return o.store(b, i)
}

func (o *perRow) store(b *columnar.Batch, i int) error {
	if !o.row.write {
		return nil
	}
	key := b.Keys.Key(int32(i))
	if o.row.state == nil {
		return o.view.Delete(b.Keys.Partition[i], 0, key)
	}
	return o.view.Put(b.Keys.Partition[i], 0, key, o.row.state)
}

// undo discards the values that row i set.
func (o *perRow) undo(i int) {
	for _, c := range o.cols {
		c.Truncate(i)
	}
}

// fill pads the added columns through row i with nulls. Non-nullable columns get zero,
// which happens only for unselected rows.
func (o *perRow) fill(i int) {
	for j, c := range o.cols {
		if c.Len() > i {
			continue
		}
		if o.added[j].Type.Nullable {
			c.AppendNull()
		} else {
			c.AppendZero()
		}
	}
}

// Timer returns never called: the operator sets none.
func (o *perRow) Timer(int32, []byte, int64, Output) error { return nil }

// Watermark does nothing: no rows are buffered.
func (o *perRow) Watermark(int64, Output) error { return nil }

// Close has nothing to release.
func (o *perRow) Close() error { return nil }
