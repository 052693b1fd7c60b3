package protobuf

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
)

// maxJSONBytes limits the text of one value. An empty message takes two bytes, and as JSON all its names.
const maxJSONBytes = 64 << 20

var (
	errUTF8     = errors.New("the string is not UTF-8")
	errJSONSize = fmt.Errorf("the value takes more than %d MiB as JSON", maxJSONBytes>>20)
)

// renderer writes values as JSON, for json columns and for people. Unlike Protobuf's own JSON mapping it
// keeps the names of the .proto file, writes 64-bit integers as numbers, and includes the zeros of fields
// without presence. Equal messages give equal text.
type renderer struct {
	scanner
	fit     *fit.Fitter
	entries []mapEntry // a stack, for the maps that are being written
}

type mapEntry struct{ key, entry value }

// appendField appends a whole field. The slot of a singular one may be empty, for its zero.
func (r *renderer) appendField(dst []byte, f *field, slot []value) (_ []byte, err error) {
	switch {
	case f.isMap:
		return r.appendMap(dst, f.message, slot)
	case !f.repeated:
		return r.appendOne(dst, f, slot)
	}
	dst = append(dst, '[')
	for i := range slot {
		if dst, err = r.appendOne(comma(dst), f, slot[i:i+1]); err != nil {
			return dst, withinElement(i, err)
		}
	}
	return append(dst, ']'), nil
}

// comma appends a comma unless an object or array has just begun.
func comma(dst []byte) []byte {
	if last := dst[len(dst)-1]; last == '[' || last == '{' {
		return dst
	}
	return append(dst, ',')
}

// appendOne appends a singular field, or an element of a repeated one.
func (r *renderer) appendOne(dst []byte, f *field, slot []value) ([]byte, error) {
	if len(dst) > maxJSONBytes {
		return dst, errJSONSize
	}
	if f.message != nil {
		return r.appendMessage(dst, f.message, slot)
	}
	v := orZero(slot)
	switch {
	case f.kind == protoreflect.StringKind:
		if !utf8.Valid(r.bytes(v)) {
			return dst, errUTF8
		}
		return jsonscan.AppendString(dst, r.bytes(v)), nil
	case f.kind == protoreflect.BytesKind:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), r.bytes(v)), '"'), nil
	case f.kind == protoreflect.BoolKind:
		return strconv.AppendBool(dst, v != 0), nil
	case f.isFloat():
		x, bits := f.float(v)
		return registered.AppendFloat(dst, x, bits), nil
	case f.isUint64():
		return strconv.AppendUint(dst, v, 10), nil
	}
	n, err := f.integer(v)
	if name, ok := f.enum[n]; ok {
		return jsonscan.AppendString(dst, scalar.Text(name)), nil
	}
	return strconv.AppendInt(dst, n, 10), err
}

func (r *renderer) appendMessage(dst []byte, m *message, parts []value) ([]byte, error) {
	switch m.meaning {
	case timestamp:
		seconds, nanos, err := r.timestamp(m, parts)
		return append(time.Unix(seconds, nanos).UTC().AppendFormat(append(dst, '"'), time.RFC3339Nano), '"'), err
	case decimal:
		unscaled, scale, err := r.decimal(m, parts)
		if err != nil {
			return dst, err
		}
		return append(dst, r.fit.Spell(unscaled, scale)...), nil
	}
	slots, err := r.enter(m.whole, parts)
	if err != nil {
		return dst, err
	}
	defer r.leave()
	switch m.meaning {
	case wrapper:
		return r.appendField(dst, m.fields[0], slots[0])
	case anyValue:
		for _, f := range m.fields {
			if len(slots[f.index]) > 0 && f.enum == nil { // the enum is NullValue
				return r.appendOne(dst, f, slots[f.index])
			}
		}
		return append(dst, "null"...), nil
	}
	return r.appendObject(dst, m, slots)
}

func (r *renderer) appendObject(dst []byte, m *message, slots [][]value) (_ []byte, err error) {
	dst = append(dst, '{')
	for _, f := range m.fields {
		if f.presence && len(slots[f.index]) == 0 {
			continue
		}
		dst = append(append(append(comma(dst), '"'), f.name...), `":`...)
		if dst, err = r.appendField(dst, f, slots[f.index]); err != nil {
			return dst, within(f.name, err)
		}
	}
	return append(dst, '}'), nil
}

// appendMap appends the entries in the order of their keys, which writers leave to chance. The last
// entry of a key wins.
func (r *renderer) appendMap(dst []byte, entry *message, slot []value) (_ []byte, err error) {
	base := len(r.entries)
	defer func() { r.entries = r.entries[:base] }()
	key := entry.whole.find(1)
	for i := range slot {
		slots, err := r.enter(entry.whole, slot[i:i+1])
		if err != nil {
			return dst, err
		}
		r.entries = append(r.entries, mapEntry{orZero(slots[key.index]), slot[i]})
		r.leave()
	}
	entries := r.entries[base:]
	slices.SortStableFunc(entries, func(a, b mapEntry) int { return r.compareKeys(key, a.key, b.key) })
	dst = append(dst, '{')
	for i, e := range entries {
		if i+1 < len(entries) && r.compareKeys(key, e.key, entries[i+1].key) == 0 {
			continue
		}
		if dst, err = r.appendEntry(comma(dst), entry, e.entry); err != nil {
			return dst, err
		}
	}
	return append(dst, '}'), nil
}

func (r *renderer) compareKeys(key *field, a, b value) int {
	switch {
	case key.isText():
		return bytes.Compare(r.bytes(a), r.bytes(b))
	case key.kind == protoreflect.BoolKind:
		return cmp.Compare(min(a, 1), min(b, 1))
	case key.isUint64():
		return cmp.Compare(a, b)
	}
	x, _ := key.integer(a) // appendEntry reports a key that is out of range
	y, _ := key.integer(b)
	return cmp.Compare(x, y)
}

func (r *renderer) appendEntry(dst []byte, entry *message, part value) ([]byte, error) {
	slots, err := r.enter(entry.whole, []value{part})
	if err != nil {
		return dst, err
	}
	defer r.leave()
	key := entry.whole.find(1)
	val := entry.whole.find(2)
	quote := `"`
	if key.isText() {
		quote = ""
	}
	if dst, err = r.appendOne(append(dst, quote...), key, slots[key.index]); err != nil {
		return dst, err
	}
	return r.appendOne(append(append(dst, quote...), ':'), val, slots[val.index])
}
