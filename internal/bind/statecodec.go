package bind

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"slices"
	"time"
	"unsafe"
)

// The encoding of a state. Numbers are varints, and a count is 0 for nil, otherwise one more than the length.
//
//	integer        its value
//	bool, float    its bits, little endian
//	string, bytes  count, bytes
//	time           seconds since 1970, nanoseconds
//	struct         number of fields, and by ascending tag: CRC-32 of the name (4 bytes), value
//	pointer        count, value
//	array, slice   count, values
//	map            count, and by ascending bytes: key, value
//	marshaled      count, bytes; nil stands for the zero value

// encode sets *failure if a marshaler fails.
func (p *part) encode(dst []byte, v unsafe.Pointer, failure *error) []byte {
	switch p.kind {
	case wholePart:
		return binary.AppendVarint(dst, p.integer.load(v))
	case fixedPart:
		return binary.LittleEndian.AppendUint64(dst, uint64(p.integer.load(v)))[:len(dst)+int(p.integer.size)]
	case stringPart:
		s := *(*string)(v)
		return append(appendCount(dst, len(s), false), s...)
	case bytesPart:
		b := *(*[]byte)(v)
		return append(appendCount(dst, len(b), b == nil), b...)
	case timePart:
		t := (*time.Time)(v)
		return binary.AppendVarint(binary.AppendVarint(dst, t.Unix()), int64(t.Nanosecond()))
	case structPart, zonePart:
		dst = binary.AppendVarint(dst, int64(len(p.fields)))
		for _, f := range p.fields {
			dst = f.encode(binary.LittleEndian.AppendUint32(dst, f.tag), unsafe.Add(v, f.offset), failure)
		}
		return dst
	case pointerPart:
		return p.encodeAll(dst, slice{data: *(*unsafe.Pointer)(v), len: 1}, failure)
	case arrayPart:
		return p.encodeAll(dst, slice{data: v, len: p.typ.Len()}, failure)
	case slicePart:
		return p.encodeAll(dst, *(*slice)(v), failure)
	case marshaledPart:
		return p.encodeMarshaled(dst, v, failure)
	}
	return p.encodeMap(dst, *(*unsafe.Pointer)(v), failure)
}

func appendCount(dst []byte, n int, isNil bool) []byte {
	if isNil {
		n = -1
	}
	return binary.AppendVarint(dst, int64(n+1))
}

func (p *part) encodeAll(dst []byte, s slice, failure *error) []byte {
	dst = appendCount(dst, s.len, s.data == nil)
	size := p.elem.typ.Size()
	for i := 0; s.data != nil && i < s.len; i++ {
		dst = p.elem.encode(dst, s.at(i, size), failure)
	}
	return dst
}

// encodeMarshaled calls no method of a zero value, which many types do not expect.
func (p *part) encodeMarshaled(dst []byte, v unsafe.Pointer, failure *error) []byte {
	if reflect.NewAt(p.typ, v).Elem().IsZero() {
		return appendCount(dst, 0, true)
	}
	b, err := p.marshaler.bytesOf(p.typ, v)
	if err != nil {
		*failure = p.where.errorf("cannot store the %s: %w", p.typ, err)
	}
	return append(appendCount(dst, len(b), len(b) == 0 && p.marshaler == asProtobuf), b...)
}

// encodeMap takes the map as the one word that it is.
func (p *part) encodeMap(dst []byte, word unsafe.Pointer, failure *error) []byte {
	m := reflect.NewAt(p.typ, unsafe.Pointer(&word)).Elem()
	key, value := reflect.New(p.key.typ), reflect.New(p.elem.typ)
	entries := make([][]byte, 0, m.Len())
	var all []byte
	for it := m.MapRange(); it.Next(); {
		key.Elem().SetIterKey(it)
		value.Elem().SetIterValue(it)
		start := len(all)
		all = p.elem.encode(p.key.encode(all, key.UnsafePointer(), failure), value.UnsafePointer(), failure)
		entries = append(entries, all[start:])
	}
	slices.SortFunc(entries, bytes.Compare)
	dst = appendCount(dst, len(entries), m.IsNil())
	for _, e := range entries {
		dst = append(dst, e...)
	}
	return dst
}

// decoder reads into zero values. After a failure it returns zeros.
type decoder struct {
	rest   []byte
	failed bool
	cause  error  // if a marshaler has failed
	text   string // a copy of the input from its first string on, which all strings share
}

func (d *decoder) fail() { d.rest, d.failed = nil, true }

func (d *decoder) number() int64 {
	v, n := binary.Varint(d.rest)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

// count returns a length, or -1 for nil. Every value takes a byte, which bounds what is allocated.
func (d *decoder) count() int {
	n := d.number() - 1
	if n < -1 || n > int64(len(d.rest)) {
		d.fail()
		return -1
	}
	return int(n)
}

func (d *decoder) bytes(n int) []byte {
	if n > len(d.rest) {
		d.fail()
	}
	if n < 0 || d.failed {
		return nil
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) string(n int) string {
	if n <= 0 {
		return ""
	}
	if d.text == "" {
		d.text = string(d.rest)
	}
	from := len(d.text) - len(d.rest)
	return d.text[from : from+len(d.bytes(n))]
}

func (d *decoder) decode(p *part, v unsafe.Pointer) {
	switch p.kind {
	case wholePart:
		p.integer.store(v, d.number())
	case fixedPart:
		var bits [8]byte
		copy(bits[:], d.bytes(int(p.integer.size)))
		p.integer.store(v, int64(binary.LittleEndian.Uint64(bits[:])))
	case stringPart:
		*(*string)(v) = d.string(d.count())
	case bytesPart:
		*(*[]byte)(v) = bytes.Clone(d.bytes(d.count()))
	case timePart:
		*(*time.Time)(v) = time.Unix(d.number(), d.number()).UTC()
	case structPart:
		d.decodeFields(p, v)
	case zonePart:
		d.decodeFields(p, v)
		internZone(v)
	case marshaledPart:
		d.decodeMarshaled(p, v)
	default:
		if n := d.count(); n >= 0 {
			d.decodeHeld(p, v, n)
		}
	}
}

func (d *decoder) decodeFields(p *part, v unsafe.Pointer) {
	left := d.number()
	for _, f := range p.fields {
		if left > 0 && len(d.rest) >= 4 && binary.LittleEndian.Uint32(d.rest) == f.tag {
			d.rest, left = d.rest[4:], left-1
			d.decode(f.part, unsafe.Add(v, f.offset))
		}
	}
	if left != 0 {
		d.fail()
	}
}

func (d *decoder) decodeMarshaled(p *part, v unsafe.Pointer) {
	b := d.bytes(d.count())
	if b == nil {
		return
	}
	if err := p.marshaler.set(p.typ, v, b); err != nil {
		d.cause = p.where.errorf("cannot read the stored %s: %w", p.typ, err)
		d.fail()
	}
}

// decodeHeld reads the n values of a pointer, array, slice or map.
func (d *decoder) decodeHeld(p *part, v unsafe.Pointer, n int) {
	var s slice
	switch {
	case p.kind == mapPart:
		*(*unsafe.Pointer)(v) = d.decodeMap(p, n)
	case p.kind == slicePart:
		s = makeSlice(p.typ, n)
		*(*slice)(v) = s
	case p.kind == pointerPart && n == 1:
		s = slice{data: reflect.New(p.elem.typ).UnsafePointer(), len: 1}
		*(*unsafe.Pointer)(v) = s.data
	case p.kind == arrayPart && n == p.typ.Len():
		s = slice{data: v, len: n}
	default:
		d.fail()
	}
	for i, size := 0, p.elem.typ.Size(); i < s.len && !d.failed; i++ {
		d.decode(p.elem, s.at(i, size))
	}
}

func (d *decoder) decodeMap(p *part, n int) unsafe.Pointer {
	m := reflect.MakeMapWithSize(p.typ, n)
	key, value := reflect.New(p.key.typ), reflect.New(p.elem.typ)
	for ; n > 0 && !d.failed; n-- {
		key.Elem().SetZero()
		value.Elem().SetZero()
		d.decode(p.key, key.UnsafePointer())
		d.decode(p.elem, value.UnsafePointer())
		m.SetMapIndex(key.Elem(), value.Elem())
	}
	return m.UnsafePointer()
}
