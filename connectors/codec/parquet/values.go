package parquet

import (
	"encoding/base64"
	"slices"
	"strconv"

	"github.com/millrace/millrace/operators/columnar"
)

// shortBytes is the longest fixed size that is copied without a call.
const shortBytes = 16

// values holds those of a page or a dictionary, in the declared type.
type values struct {
	leaf       *leafType
	conversion *conversion

	typed   *columnar.Buffer // count values, and a null while the page has any
	count   int
	longest int    // in bytes
	faulty  bool   // some value, or the null, does not fit the type
	failed  []bool // by value; empty if none did

	stored, converted, trial *columnar.Buffer
	share                    int // see workspace.hold
}

func newValues(leaf *node, c *conversion) values {
	v := values{leaf: &leaf.typ, conversion: c, stored: columnar.NewBuffer(leaf.typ.stored(), 0),
		converted: columnar.NewBuffer(c.to, 0), trial: columnar.NewBuffer(c.to, 0)}
	v.typed = v.converted
	return v
}

// decode replaces the values with the n of a page.
func (v *values) decode(w *workspace, p page, n int) error {
	if err := w.hold(&v.share, len(p.values)+n*slotBytes); err != nil {
		return err
	}
	if err := w.values(v.stored, v.leaf, p.encoding, p.values, n); err != nil {
		return err
	}
	v.count = n
	v.failed = v.failed[:0]
	v.typed = v.stored
	if !v.conversion.unchanged(v.stored) {
		if err := v.convert(); err != nil {
			return err
		}
	}
	v.longest = 0
	for i, end := range v.typed.Off[1:] {
		v.longest = max(v.longest, int(end-v.typed.Off[i]))
	}
	return w.hold(&v.share, len(v.stored.Data)+len(v.converted.Data)+n*slotBytes)
}

// convert puts a zero in place of each value that does not fit. Their errors could fill the memory, so
// fault repeats them.
func (v *values) convert() error {
	v.typed = v.converted
	v.typed.Reset(v.typed.Type)
	for i := range v.count {
		if len(v.typed.Data) > maxPageBytes { // a number of one bit can become a long text
			return errLargePage
		}
		if v.conversion.one(v.typed, v.stored, i) == nil {
			continue
		}
		if len(v.failed) == 0 {
			v.failed = append(v.failed, make([]bool, v.count)...)
		}
		v.failed[i] = true
		v.typed.AppendZero()
	}
	return nil
}

// setNull provides the null, if a page needs it, and returns needed. Take is faster without.
func (v *values) setNull(needed bool) bool {
	v.typed.Truncate(v.count)
	if needed {
		v.typed.AppendNull()
	}
	v.faulty = len(v.failed) > 0 || needed && !v.conversion.to.Nullable
	return needed
}

// appendTo appends the values that picks name. In a page without a dictionary or nulls they are consecutive.
func (v *values) appendTo(out *columnar.Buffer, picks []int32, consecutive bool) {
	src := v.typed
	from := int(picks[0])
	to := int(picks[0]) + len(picks)
	switch kind := out.Type.Kind; {
	case kind == columnar.Bool:
		v.appendBools(out, picks)
		return
	case src.Len() > v.count:
		out.Take(src, picks)
		return
	case len(src.Off) > 1 && consecutive:
		appendRange(out, src, from, to)
	case len(src.Off) > 1 && v.longest <= shortBytes:
		appendShort(out, src, picks)
	case kind == columnar.Float64 && consecutive:
		out.F64 = append(out.F64, src.F64[from:to]...)
	case consecutive:
		out.I64 = append(out.I64, src.I64[from:to]...)
	default:
		out.Take(src, picks)
		return
	}
	out.SetLen(out.Len() + len(picks))
}

// appendBools takes them from their stored numbers.
func (v *values) appendBools(out *columnar.Buffer, picks []int32) {
	stored := v.stored.I64
	for ; v.typed.Len() == v.count && out.Len()%8 == 0 && len(picks) >= 8; picks = picks[8:] {
		var bits byte
		for i, pick := range picks[:8] {
			bits |= byte(stored[pick]&1) << i
		}
		out.Bits = append(out.Bits, bits)
		out.SetLen(out.Len() + 8)
	}
	for _, pick := range picks {
		if int(pick) == v.count {
			out.AppendNull()
		} else {
			out.AppendBool(stored[pick]&1 == 1)
		}
	}
}

func appendRange(out, src *columnar.Buffer, from, to int) {
	shift, had := int32(len(out.Data))-src.Off[from], len(out.Off)
	out.Data, out.Off = append(out.Data, src.Data[src.Off[from]:src.Off[to]]...), append(out.Off, src.Off[from+1:to+1]...)
	for i := range out.Off[had:] {
		out.Off[had+i] += shift
	}
}

// appendShort copies shortBytes of each value, and lets the next one overwrite the excess.
func appendShort(out, src *columnar.Buffer, picks []int32) {
	src.Data = slices.Grow(src.Data, shortBytes)
	at, had := len(out.Data), len(out.Off)
	out.Off = slices.Grow(out.Off, len(picks))[:had+len(picks)]
	from := src.Data[:cap(src.Data)]
	to := slices.Grow(out.Data, shortBytes*len(picks))
	ends := out.Off[had:]
	for i, pick := range picks {
		start := int(src.Off[pick])
		*(*[shortBytes]byte)(to[at : at+shortBytes]) = *(*[shortBytes]byte)(from[start:])
		at += int(src.Off[pick+1]) - start
		ends[i] = int32(at)
	}
	out.Data = to[:at]
}

// appendStored appends a value that has no meaning as JSON in the way that the file stores it: as a number, or
// in a string.
func (v *values) appendStored(dst []byte, pick int) []byte {
	switch v.stored.Type.Kind {
	case columnar.Int64:
		return strconv.AppendInt(dst, v.stored.I64[pick], 10)
	case columnar.Float64:
		return append(strconv.AppendFloat(append(dst, '"'), v.stored.F64[pick], 'g', -1, 64), '"')
	}
	return append(base64.StdEncoding.AppendEncode(append(dst, '"'), bytesAt(v.stored, pick)), '"')
}

// fault returns why a value does not fit the type, or nil.
func (v *values) fault(pick int32) error {
	switch {
	case int(pick) == v.count:
		return checkNull(v.conversion.to)
	case len(v.failed) == 0 || !v.failed[pick]:
		return nil
	}
	v.trial.Reset(v.trial.Type)
	return v.conversion.one(v.trial, v.stored, int(pick))
}
