package protobuf

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/operators/columnar"
)

// The shortcuts in this file handle the usual rows with few calls. Each does what the general code would,
// or gives up and leaves the row to it. Only that reports errors.

// natural returns the kind of a column if f is the field that a sink would declare for it, and else Invalid.
func natural(f *field, kind columnar.Kind) columnar.Kind {
	switch {
	case f.repeated || f.oneof != nil:
	case kind == columnar.Int64 && f.kind == protoreflect.Int64Kind,
		kind == columnar.Float64 && f.kind == protoreflect.DoubleKind,
		kind == columnar.String && f.kind == protoreflect.StringKind,
		kind == columnar.Bool && f.kind == protoreflect.BoolKind,
		kind == columnar.Timestamp && f.kind == protoreflect.MessageKind && f.means(timestamp):
		return kind
	}
	return columnar.Invalid
}

// inOrder reads a row in one pass, provided that each wanted field comes at most once and in the order
// of the numbers, as libraries write them.
type inOrder struct {
	*scanner
	table *table
	steps []orderedStep
	slot  [1]value
}

type orderedStep struct {
	step
	tag     uint64 // 0 if the writer has no such field
	natural columnar.Kind
}

// newInOrder returns nil for a row with a list or a oneof.
func newInOrder(s *scanner, t *table, steps []step) *inOrder {
	o, fields := &inOrder{scanner: s, table: t}, 0
	for _, st := range steps {
		ordered := orderedStep{step: st}
		if f := st.field; f != nil {
			fields++
			if f.repeated || f.oneof != nil {
				return nil
			}
			ordered.tag = protowire.EncodeTag(f.number, f.wire)
			if st.col != nil {
				ordered.natural = natural(f, st.col.Type.Kind)
			}
		}
		o.steps = append(o.steps, ordered)
	}
	if fields != len(t.fields) { // two columns read one field
		return nil
	}
	slices.SortFunc(o.steps, func(a, b orderedStep) int { return cmp.Compare(a.tag, b.tag) })
	return o
}

// read reports whether it has appended the row. If not, it may have appended a part.
func (o *inOrder) read() bool {
	data, p := o.data, 0
	for i := range o.steps {
		st := &o.steps[i]
		found := p+1 < len(data) && uint64(data[p]) == st.tag && st.tag-1 < 0x7f
		if found {
			p++
		} else if p, found = o.seek(p, st.tag); p < 0 {
			return false
		}
		if !found {
			if st.unset(nil) != nil {
				return false
			}
			continue
		}

		v := value(data[p])
		switch wire := protowire.Type(st.tag & 7); {
		case wire == protowire.VarintType && v < 0x80:
			p++
		case wire == protowire.VarintType:
			v, p = varint(data, p)
		case wire == protowire.BytesType && v < 0x80 && int(v) < len(data)-p:
			v, p = span(p+1, p+1+int(v)), p+1+int(v)
		default:
			v, p = next(data, p, st.field.number, wire)
		}
		if p < 0 {
			return false
		}

		switch st.natural {
		case columnar.Int64:
			st.col.AppendInt64(int64(v))
		case columnar.Float64:
			st.col.AppendFloat64(math.Float64frombits(v))
		case columnar.Bool:
			st.col.AppendBool(v != 0)
		case columnar.String:
			text := data[v>>32 : uint32(v)]
			if !isASCII(data[:uint32(v)], len(text)) && !utf8.Valid(text) {
				return false
			}
			st.col.AppendBytes(text)
		case columnar.Timestamp:
			if micros, ok := usualTimestamp(data, int(v>>32), int(uint32(v))); ok {
				st.col.AppendInt64(micros)
				break
			}
			fallthrough
		default:
			o.slot[0] = v
			if st.set(o.slot[:]) != nil {
				return false
			}
		}
	}
	if p < len(data) {
		p, _ = o.seek(p, math.MaxUint64)
	}
	return p >= 0
}

// seek skips the unwanted fields from p on that come before a tag. It returns the position of the tag's
// value, or else of a later tag or the end. That is negative if the row is not in order.
func (o *inOrder) seek(p int, tag uint64) (_ int, found bool) {
	for p < len(o.data) {
		at, after := varint(o.data, p)
		switch number := at >> 3; {
		case after < 0 || after == len(o.data) || number-1 >= uint64(protowire.MaxValidNumber):
			return -1, false
		case at == tag:
			return after, true
		case at > tag:
			return p, false
		case o.table.find(number) != nil:
			return -1, false
		}
		if _, p = next(o.data, after, protowire.Number(at>>3), protowire.Type(at&7)); p < 0 {
			break
		}
	}
	return p, false
}

// isASCII reports whether the last n bytes of data are ASCII. It reads whole words, and gives up if data has none.
func isASCII(data []byte, n int) bool {
	var all uint64
	for ; n > 8; n -= 8 {
		all |= binary.LittleEndian.Uint64(data[len(data)-n:])
	}
	return len(data) >= 8 && (all|binary.LittleEndian.Uint64(data[len(data)-8:])>>(64-8*uint(n)))&highBits == 0
}

// usualTimestamp reads a Timestamp from 1970 on in data[p:end] that has its seconds, then its nanoseconds
// if any. The bytes after it let varint read words.
func usualTimestamp(data []byte, p, end int) (micros int64, ok bool) {
	const secondsTag, nanosTag = (secondsField + 1) << 3, (nanosField + 1) << 3
	if p == end || data[p] != secondsTag {
		return 0, false
	}
	var nanos uint64
	seconds, p := varint(data, p+1)
	if p > 0 && p < end && data[p] == nanosTag {
		nanos, p = varint(data, p+1)
	}
	return int64(seconds*1e6 + nanos/1e3), p == end && seconds <= maxSeconds && nanos < 1e9
}

// appendNatural appends a member whose field is natural, with its tag. It gives up on a null.
func (m *member) appendNatural(dst []byte, col arrow.Array, row int) (_ []byte, ok bool) {
	switch m.natural {
	case columnar.Int64:
		a := col.(*array.Int64)
		if n := a.Value(row); n != 0 || m.presence {
			return binary.AppendUvarint(binary.AppendUvarint(dst, m.tag), uint64(n)), !a.IsNull(row)
		}
		return dst, !a.IsNull(row)
	case columnar.Float64:
		a := col.(*array.Float64)
		if bits := math.Float64bits(a.Value(row)); bits != 0 || m.presence {
			return binary.LittleEndian.AppendUint64(binary.AppendUvarint(dst, m.tag), bits), !a.IsNull(row)
		}
		return dst, !a.IsNull(row)
	case columnar.Bool:
		a := col.(*array.Boolean)
		if b := a.Value(row); b || m.presence {
			return append(binary.AppendUvarint(dst, m.tag), byte(protowire.EncodeBool(b))), !a.IsNull(row)
		}
		return dst, !a.IsNull(row)
	case columnar.String:
		a := col.(*array.String)
		s := a.Value(row)
		if s != "" || m.presence {
			dst = append(binary.AppendUvarint(binary.AppendUvarint(dst, m.tag), uint64(len(s))), s...)
		}
		return dst, !a.IsNull(row) && utf8.ValidString(s)
	case columnar.Timestamp:
		a := col.(*array.Timestamp)
		dst = append(binary.AppendUvarint(dst, m.tag), 0)
		out, err := appendMicros(dst, int64(a.Value(row)))
		out[len(dst)-1] = byte(len(out) - len(dst))
		return out, err == nil && !a.IsNull(row)
	}
	return dst, false
}
