package protobuf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// maxDepth limits the nesting of the messages that are read or written. C++ and Java have the same limit.
	maxDepth = 100
	// nearNumbers bounds the field numbers that a table finds by index.
	nearNumbers = 512
)

var (
	errMalformed = errors.New("the bytes are no Protobuf message, or a truncated one")
	errDepth     = fmt.Errorf("messages are nested more than %d deep", maxDepth)
	errTooLarge  = errors.New("the message is larger than 2 GiB")
)

// value is one value on the wire: the bits of a number, or the place of bytes or of a message in the
// payload, as start<<32 | end. Zero is the zero of every type. Values hold no pointer, so a scanner costs
// the garbage collector nothing.
type value = uint64

func span(start, end int) value { return value(start)<<32 | value(end) }

// zero is what a field without presence holds when it is absent.
var zero = []value{0}

// table finds the wanted fields of a message by number.
type table struct {
	fields []*field
	near   []*field
	far    map[uint64]*field
	slots  int
}

// newTable returns the table of some fields, and of the others in their oneofs, which can unset them.
func newTable(fields []*field) *table {
	t := &table{far: map[uint64]*field{}}
	for _, f := range fields {
		if t.find(uint64(f.number)) != nil {
			continue
		}
		if f.oneof == nil {
			t.add(f)
		}
		for _, f := range f.oneof {
			t.add(f)
		}
	}
	return t
}

func (t *table) add(f *field) {
	number := uint64(f.number)
	t.fields, t.slots = append(t.fields, f), max(t.slots, f.index+1)
	if number >= nearNumbers {
		t.far[number] = f
		return
	}
	t.near = append(t.near, make([]*field, max(int(number)+1-len(t.near), 0))...)
	t.near[number] = f
}

func (t *table) find(number uint64) *field {
	if number < uint64(len(t.near)) {
		return t.near[number]
	}
	return t.far[number]
}

// scanner finds the values of fields in a payload.
//
// Values cannot be appended to columns as they come: a later value replaces an earlier one, a member of a
// oneof unsets the others, and the parts of a list or message can lie apart. So enter first collects them
// in one slot for each field:
//
//  1. A slot is empty if the field is unset.
//  2. A scalar has one value, the last.
//  3. A repeated field has all its elements, whether they were packed or not.
//  4. A message has all its occurrences, which are read as one.
type scanner struct {
	data   []byte
	root   [1]value
	frames [maxDepth][][]value // the slots of the messages that have been entered
	depth  int
}

// begin starts on a payload, and returns the message that it is.
func (s *scanner) begin(data []byte) ([]value, error) {
	if len(data) > math.MaxInt32 {
		return nil, errTooLarge
	}
	s.data = data
	s.depth = 0
	s.root[0] = span(0, len(data))
	return s.root[:], nil
}

func (s *scanner) bytes(v value) []byte { return s.data[v>>32 : uint32(v)] }

// enter scans the parts of a message and returns its slots, by the index of the field. They are valid
// until leave. After an error the payload is abandoned, so leave need not be called.
func (s *scanner) enter(t *table, parts []value) ([][]value, error) {
	if s.depth == maxDepth {
		return nil, errDepth
	}
	slots := s.frames[s.depth]
	if len(slots) < t.slots {
		slots = slices.Grow(slots, t.slots-len(slots))[:t.slots]
		s.frames[s.depth] = slots
	}
	s.depth++
	for _, f := range t.fields {
		slots[f.index] = slots[f.index][:0]
	}
	for _, part := range parts {
		if err := scan(t, slots, s.data[:uint32(part)], int(part>>32)); err != nil {
			return nil, err
		}
	}
	return slots, nil
}

func (s *scanner) leave() { s.depth-- }

// scan reads the fields in data[p:]. Most of a decoder's time goes into this loop, so it handles tags,
// numbers and lengths of one byte without a call.
func scan(t *table, slots [][]value, data []byte, p int) error {
	for p < len(data) {
		tag := uint64(data[p])
		if tag < 0x80 {
			p++
		} else if tag, p = varint(data, p); p < 0 {
			return errMalformed
		}
		number, wire := tag>>3, protowire.Type(tag&7)
		if number-1 >= uint64(protowire.MaxValidNumber) || p == len(data) {
			return errMalformed
		}

		v := value(data[p])
		switch {
		case wire == protowire.VarintType && v < 0x80:
			p++
		case wire == protowire.VarintType:
			v, p = varint(data, p)
		case wire == protowire.BytesType && v < 0x80 && int(v) < len(data)-p:
			v, p = span(p+1, p+1+int(v)), p+1+int(v)
		default:
			v, p = next(data, p, protowire.Number(number), wire)
		}
		if p < 0 {
			return errMalformed
		}

		f := t.find(number)
		if f == nil {
			continue
		}
		slot := &slots[f.index]
		if wire != f.wire {
			if err := f.unpack(slot, data, wire, v); err != nil {
				return err
			}
			continue
		}
		if !f.repeated && f.message == nil {
			*slot = (*slot)[:0]
		}
		*slot = append(*slot, v)
		for _, rival := range f.oneof {
			if rival != f {
				slots[rival.index] = slots[rival.index][:0]
			}
		}
	}
	return nil
}

// unpack adds the elements of a packed list. Any other difference in wire type is an error: libraries
// skip such a field, which would turn the value into a zero.
func (f *field) unpack(slot *[]value, data []byte, wire protowire.Type, list value) error {
	if wire != protowire.BytesType || !f.repeated || f.message != nil {
		return fmt.Errorf("number %d has wire type %d, which is not that of %s %s", f.number, wire, f.declaredType(), f.name)
	}
	data = data[:uint32(list)]
	for p := int(list >> 32); p < len(data); {
		var v value
		if v, p = next(data, p, f.number, f.wire); p < 0 {
			return errMalformed
		}
		*slot = append(*slot, v)
	}
	return nil
}

// next returns the value at p and the position after it, which is negative if there is no valid value.
func next(data []byte, p int, number protowire.Number, wire protowire.Type) (value, int) {
	switch rest := data[p:]; {
	case wire == protowire.VarintType:
		return varint(data, p)
	case wire == protowire.Fixed64Type && len(rest) >= 8:
		return binary.LittleEndian.Uint64(rest), p + 8
	case wire == protowire.Fixed32Type && len(rest) >= 4:
		return value(binary.LittleEndian.Uint32(rest)), p + 4
	case wire == protowire.BytesType:
		if b, n := protowire.ConsumeBytes(rest); n >= 0 {
			return span(p+n-len(b), p+n), p + n
		}
	case wire == protowire.StartGroupType:
		if b, n := protowire.ConsumeGroup(number, rest); n >= 0 {
			return span(p, p+len(b)), p + n
		}
	}
	return 0, -1
}

// highBits has the highest bit of each byte set.
const highBits = 0x8080808080808080

// varint is next for a varint. It reads up to eight bytes as one word, without a branch on the length,
// which varies from row to row.
func varint(data []byte, p int) (uint64, int) {
	if rest := data[p:]; len(rest) >= 8 {
		w := binary.LittleEndian.Uint64(rest)
		if last := ^w & highBits; last != 0 {
			w &= last ^ (last - 1)
			w = w&0x007f007f007f007f | w&0x7f007f007f007f00>>1 // close the gaps between groups of 7, 14 and 28 bits
			w = w&0x00003fff00003fff | w&0x3fff00003fff0000>>2
			return w&0x0fffffff | w>>32<<28, p + bits.TrailingZeros64(last)/8 + 1
		}
	}
	v, n := protowire.ConsumeVarint(data[p:])
	if n < 0 {
		return 0, -1
	}
	return v, p + n
}
