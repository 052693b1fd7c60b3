package operatortest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

// ownedBatch is a batch whose memory the suite owns and overwrites after the operator returns.
type ownedBatch struct {
	columnar.Batch
	buffers []*columnar.Buffer
	from    []int // index into Case.Rows per physical row, or -1 for garbage
}

// newOwnedBatch makes a batch of rows. With an rng some physical rows are garbage: copies
// of other rows, or nulls, with absurd event times, outside Sel.
func newOwnedBatch(t testing.TB, c *Case, input int, rows []int, rng *rand.Rand) *ownedBatch {
	t.Helper()
	schema := c.schemas()[input]
	l := &ownedBatch{}
	var physical, sel = rows, []int32(nil)
	if rng != nil && rng.IntN(3) > 0 {
		physical = nil
		for _, r := range rows {
			for rng.IntN(3) == 0 {
				physical = append(physical, -1)
			}
			sel = append(sel, int32(len(physical)))
			physical = append(physical, r)
		}
		for rng.IntN(2) == 0 {
			physical = append(physical, -1)
		}
		if sel == nil {
			sel = []int32{}
		}
	}
	l.from = physical
	l.Batch = columnar.Batch{Schema: schema, Rows: len(physical), Sel: sel}
	split := int32(0)
	if len(rows) > 0 {
		split = c.Rows[rows[0]].Split
	}
	l.Pos = &columnar.Positions{Source: "test", Split: fmt.Sprint("split/", split), Partition: split, Offset: make([]int64, len(physical))}
	for col, column := range schema.Columns {
		buf := columnar.NewBuffer(column.Type, len(physical))
		for _, r := range physical {
			switch {
			case r >= 0:
				Append(t, buf, c.Rows[r].Values[col])
			case rng.IntN(2) == 0 && column.Type.Nullable:
				buf.AppendNull()
			default:
				Append(t, buf, garbage(rng, column.Type))
			}
		}
		l.buffers = append(l.buffers, buf)
		l.Cols = append(l.Cols, buf.Array())
	}
	for i, r := range physical {
		l.Pos.Offset[i] = int64(r)
		if c.Table != nil || c.Tables != nil && c.Tables[input] != nil {
			l.Back = append(l.Back, r >= 0 && c.Rows[r].Back || r < 0 && rng.IntN(2) == 0)
		}
	}
	if !c.NoEventTime {
		for _, r := range physical {
			at := columnar.MaxTime
			if r >= 0 {
				at = c.Rows[r].At
			} else if rng.IntN(2) == 0 {
				at = columnar.MinTime
			}
			l.EventTime = append(l.EventTime, at)
		}
	}
	return l
}

func garbage(rng *rand.Rand, t columnar.Type) any {
	switch t.Kind {
	case columnar.Bool:
		return rng.IntN(2) == 0
	case columnar.Int64, columnar.Timestamp, columnar.Date, columnar.Decimal:
		return int64(rng.Uint64())
	case columnar.Float64:
		return rng.NormFloat64() * 1e300
	case columnar.List:
		element := make([]any, len(t.Elem.Columns))
		for i, c := range t.Elem.Columns {
			element[i] = garbage(rng, c.Type)
		}
		return slices.Repeat([]any{element}, rng.IntN(3))
	}
	return fmt.Sprintf("{garbage %d}", rng.IntN(100))
}

// Append appends a value, in the form of Row.Values, to a column.
func Append(t testing.TB, buf *columnar.Buffer, v any) {
	kind := buf.Type.Kind
	switch v := v.(type) {
	case nil:
		buf.AppendNull()
		return
	case bool:
		if kind == columnar.Bool {
			buf.AppendBool(v)
			return
		}
	case int:
		Append(t, buf, int64(v))
		return
	case int64:
		if kind == columnar.Int64 || kind == columnar.Timestamp || kind == columnar.Date || kind == columnar.Decimal {
			buf.AppendInt64(v)
			return
		}
	case float64:
		if kind == columnar.Float64 {
			buf.AppendFloat64(v)
			return
		}
	case string:
		if kind == columnar.String || kind == columnar.Bytes || kind == columnar.JSON {
			buf.AppendString(v)
			return
		}
	case []byte:
		Append(t, buf, string(v))
		return
	case []any:
		if kind == columnar.List {
			for _, element := range v {
				values, isObject := element.([]any)
				if !isObject {
					values = []any{element}
				}
				for i, e := range buf.Elems {
					Append(t, e, values[i])
				}
			}
			buf.AppendList()
			return
		}
	}
	t.Helper() // only now: it walks the stack
	t.Fatalf("a value %v (%T) for a column of type %s", v, v, buf.Type)
}

// poison overwrites the batch's memory.
func (l *ownedBatch) poison() {
	poison(l.buffers)
	fill(l.EventTime, 0x2152411021524111)
	fill(l.Sel, 0)
	fill(l.Pos.Offset, -7)
	if l.Keys != nil {
		fill(l.Keys.Data, '#')
		fill(l.Keys.Hash, 0xdeadbeef)
		fill(l.Keys.Partition, 1<<20)
	}
}

func poison(buffers []*columnar.Buffer) {
	for _, b := range buffers {
		fill(b.I64, -0x2152411021524111)
		fill(b.F64, -6.66e66)
		fill(b.Bits, 0xaa)
		fill(b.Data, '#')
		poison(b.Elems)
	}
}

func fill[T any](s []T, v T) {
	for i := range s {
		s[i] = v
	}
}

// dump returns a copy of the batch's memory, to detect modifications.
func (l *ownedBatch) dump() string {
	out := slices.Concat(arrow.GetBytes(l.EventTime), arrow.GetBytes(l.Sel), arrow.GetBytes(l.Pos.Offset))
	for _, col := range l.Cols {
		out = appendBuffers(out, col.Data())
	}
	if k := l.Keys; k != nil {
		out = slices.Concat(out, k.Data, arrow.GetBytes(k.Off), arrow.GetBytes(k.Hash), arrow.GetBytes(k.Partition))
	}
	return string(out)
}

func appendBuffers(out []byte, data arrow.ArrayData) []byte {
	for _, b := range data.Buffers() {
		if b != nil {
			out = append(out, b.Bytes()...)
		}
	}
	for _, child := range data.Children() {
		out = appendBuffers(out, child)
	}
	return out
}

// cell returns one value as text.
func cell(a arrow.Array, i int) string {
	if a.IsNull(i) {
		return "null"
	}
	switch a := a.(type) {
	case *array.Boolean:
		return fmt.Sprint(a.Value(i))
	case *array.Int64:
		return fmt.Sprint(a.Value(i))
	case *array.Timestamp:
		return fmt.Sprint(int64(a.Value(i)))
	case *array.Date64:
		return string(columnar.AppendDate(nil, int64(a.Value(i))))
	case *array.Decimal64:
		return string(columnar.AppendDecimal(nil, int64(a.Value(i)), columnar.ScaleOf(a)))
	case *array.Float64:
		return fmt.Sprint(a.Value(i))
	case *array.String:
		return a.Value(i)
	case *array.Binary:
		return string(a.Value(i))
	case *array.List:
		text := "["
		from, to := a.ValueOffsets(i)
		for e := from; e < to; e++ {
			for _, column := range columnar.Elements(a) {
				text += cell(column, int(e)) + ","
			}
		}
		return text + "]"
	}
	return fmt.Sprintf("a column of %s", a.DataType())
}

// rowText returns one row in the form of Case.Want.
func rowText(port string, b *columnar.Batch, i int) string {
	var parts []string
	for _, col := range b.Cols {
		if col == nil && port == "errors" { // a buffered row has only the columns that are read
			continue
		}
		parts = append(parts, cell(col, i))
	}
	if b.EventTime != nil {
		parts = append(parts, fmt.Sprint("@", b.EventTime[i]))
	}
	text := strings.Join(parts, " ")
	if port != "" {
		return port + ": " + text
	}
	return text
}
