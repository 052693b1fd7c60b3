package aggfunc

import (
	"bytes"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

var minFunction = &Function{
	Name: "min",
	Doc:  "the smallest non-null value; null if there is none. NaN is greater than every number",
	plan: func(arg columnar.Type) (*Plan, error) { return planExtreme("min", arg, ^uint64(0)) },
}

var maxFunction = &Function{
	Name: "max",
	Doc:  "the largest non-null value; null if there is none. NaN is greater than every number, and strings compare bytewise",
	plan: func(arg columnar.Type) (*Plan, error) { return planExtreme("max", arg, 0) },
}

// planExtreme plans max, or min if flip has all bits set.
func planExtreme(name string, arg columnar.Type, flip uint64) (*Plan, error) {
	if err := needsArgument(name, arg); err != nil {
		return nil, err
	}
	f := &Plan{Result: arg}
	switch arg.Kind {
	case columnar.String, columnar.Bytes:
		f.Blobs = 1
		f.New = func(p Location) Accumulator { return extremeBytes{blob: p.Blob, smaller: flip != 0} }
	case columnar.JSON, columnar.List:
		return nil, fmt.Errorf("%s does not accept %s, which has no order; extract a value from it first", name, arg.Values())
	default:
		f.Words = 2
		f.New = func(p Location) Accumulator { return extreme{tally{p.Word}, p.Word + 1, flip} }
	}
	f.OverTable = planTableExtreme(f.Result, columnar.Invalid, flip == 0)
	// Under Final no row is retracted, so the other values are not needed.
	f.OverTable.Final = &Plan{Result: f.Result, Words: f.Words, Blobs: f.Blobs, New: f.New, Retractable: true}
	return f, nil
}

// extreme is min or max over values that fit into a word. State: the tally and the largest
// sort key (see ordered), inverted for min, so any value replaces the initial zero.
type extreme struct {
	tally tally
	word  uint32
	flip  uint64
}

func (c extreme) Add(p *Input, arg arrow.Array) error {
	c.tally.add(p, arg)
	sortKey, err := ordered(arg)
	if err != nil {
		return err
	}
	w := p.Table.Words()
	nulls := arg.NullN() > 0
	for j, s := range p.Slots {
		row := p.Rows[j]
		if nulls && arg.IsNull(int(row)) {
			continue
		}
		w[s+c.word] = max(w[s+c.word], sortKey(row)^c.flip)
	}
	return nil
}

// ordered returns a function that maps a column's word-sized values to order-preserving
// unsigned sort keys.
func ordered(arg arrow.Array) (func(row int32) uint64, error) {
	switch a := arg.(type) {
	case *array.Int64, *array.Timestamp, *array.Date64, *array.Decimal64:
		values := columnar.Int64s(a)
		return func(row int32) uint64 { return columnar.OrderedInt64(values[row]) }, nil
	case *array.Float64:
		values := a.Float64Values()
		return func(row int32) uint64 { return columnar.OrderedFloat64(values[row]) }, nil
	case *array.Boolean:
		return func(row int32) uint64 {
			if a.Value(int(row)) {
				return 1
			}
			return 0
		}, nil
	}
	return nil, fmt.Errorf("aggfunc: %s has no order", arg.DataType())
}

// orderedFloat is like ordered, but converts numbers to float64 first.
func orderedFloat(arg arrow.Array) (func(row int32) uint64, error) {
	switch a := arg.(type) {
	case *array.Int64:
		values := a.Int64Values()
		return func(row int32) uint64 { return columnar.OrderedFloat64(float64(values[row])) }, nil
	case *array.Decimal64:
		values, scale := columnar.Int64s(a), columnar.ScaleOf(a)
		return func(row int32) uint64 { return columnar.OrderedFloat64(columnar.DecimalToFloat(values[row], scale)) }, nil
	}
	return ordered(arg)
}

// appendOrdered appends the value that a sort key from ordered represents.
func appendOrdered(out *columnar.Buffer, sortKey uint64) {
	switch out.Type.Kind {
	case columnar.Float64:
		out.AppendFloat64(columnar.FromOrderedFloat64(sortKey))
	case columnar.Bool:
		out.AppendBool(sortKey == 1)
	default:
		out.AppendInt64(columnar.FromOrderedInt64(sortKey))
	}
}

func (c extreme) Merge(m *Merge) error {
	c.tally.merge(m)
	into, from := m.Into.Table.Words(), m.From.Table.Words()
	for i, s := range m.Src {
		d := m.Dst[i] + c.word
		into[d] = max(into[d], from[s+c.word])
	}
	return nil
}

func (c extreme) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	w := t.Words()
	for _, s := range slots {
		if w[s+c.tally.word] == 0 {
			out.AppendNull()
			continue
		}
		appendOrdered(out, w[s+c.word]^c.flip)
	}
}

// extremeBytes is min or max over text and bytes. State: the value itself, a blob,
// absent until there is one.
type extremeBytes struct {
	blob    int
	smaller bool
}

func (c extremeBytes) Add(p *Input, arg arrow.Array) error {
	off, data, err := byteValues(arg)
	if err != nil {
		return err
	}
	nulls := arg.NullN() > 0
	for j, s := range p.Slots {
		row := p.Rows[j]
		if nulls && arg.IsNull(int(row)) {
			continue
		}
		if err := c.offer(p.Table, s, nonNil(data[off[row]:off[row+1]:off[row+1]])); err != nil {
			return err
		}
	}
	return nil
}

// offer keeps v if it beats the group's current value.
func (c extremeBytes) offer(t *statestore.Table, s statestore.Slot, v []byte) error {
	if have := t.Blob(s, c.blob); have != nil {
		if order := bytes.Compare(v, have); order == 0 || (order < 0) != c.smaller {
			return nil
		}
	}
	return t.SetBlob(s, c.blob, v)
}

func (c extremeBytes) Merge(m *Merge) error {
	for i, s := range m.Src {
		if v := m.From.Table.Blob(s, c.blob); v != nil {
			if err := c.offer(m.Into.Table, m.Dst[i], v); err != nil {
				return err
			}
		}
	}
	return nil
}

// byteValues returns the offsets and bytes of a column of text or bytes.
func byteValues(arg arrow.Array) (off []int32, data []byte, err error) {
	switch a := arg.(type) {
	case *array.String:
		off = a.ValueOffsets()
	case *array.Binary:
		off = a.ValueOffsets()
	default:
		return nil, nil, fmt.Errorf("aggfunc: %s is neither text nor bytes", arg.DataType())
	}
	if buf := arg.Data().Buffers()[2]; buf != nil {
		data = buf.Bytes()
	}
	return off, data, nil
}

// nonNil returns v, empty instead of nil: a nil blob is an absent one.
func nonNil(v []byte) []byte {
	if v == nil {
		return []byte{}
	}
	return v
}

func (c extremeBytes) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for _, s := range slots {
		if v := t.Blob(s, c.blob); v != nil {
			out.AppendBytes(v)
		} else {
			out.AppendNull()
		}
	}
}
