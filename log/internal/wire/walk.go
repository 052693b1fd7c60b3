package wire

import (
	"encoding/binary"
	"errors"
	"math"
)

// Limits of a request's unknown tagged fields. No client sends any today; they
// exist so that a newer client can talk to an older broker.
const (
	MaxUnknownTags     = 64
	MaxUnknownTagBytes = 4 << 10
)

// Rough costs of decoding, each at or above what the runtime takes.
const (
	costDecoder = 64  // what kmsg's decoder takes for itself
	costString  = 16  // beyond the bytes, rounding to a size class
	costPointer = 16  // a nullable string's header
	costTagMap  = 512 // the map of a struct's first unknown tag
	costTag     = 96  // each further one
)

var errMalformed = errors.New("malformed request")

// walker walks one frame.
type walker struct {
	src []byte
	Weight
	tags     int
	tagBytes int
	depth    int // array nesting
}

// Weight estimates the memory that a request needs.
type Weight struct {
	// Cost is an upper bound on the bytes that decoding allocates.
	Cost int64
	// Elements counts the elements of top-level arrays, Inner those of nested arrays.
	Elements, Inner int64
}

// walk validates body against s and returns its weight. It checks array lengths against the
// remaining bytes, and unknown tags against their limits. Like Kafka and the decoder it
// ignores trailing bytes: librdkafka up to 2.16 sends three in a Metadata for all topics.
func (s *shape) walk(body []byte) (Weight, error) {
	w := walker{src: body, Weight: Weight{Cost: s.goSize*9/8 + costString + costDecoder}}
	if !w.structure(s) {
		return Weight{}, errMalformed
	}
	return w.Weight, nil
}

func (w *walker) structure(s *shape) bool {
	for i := range s.fields {
		if !w.field(&s.fields[i], s.flexible) {
			return false
		}
	}
	return !s.flexible || w.tagSection(s.knownTags)
}

func (w *walker) field(f *shapeField, flexible bool) bool {
	switch f.kind {
	case kindFixed:
		return w.skip(f.width)
	case kindStruct:
		return w.structure(f.elem)
	case kindNullable:
		return w.nullable(f.elem)
	case kindString:
		n, ok := w.stringLen(flexible)
		if f.pointer {
			w.Cost += costPointer
		}
		return ok && (n >= 0 || f.pointer) && w.text(n)
	case kindBytes:
		n, ok := w.length(flexible)
		return ok && w.skip(max(n, 0))
	}
	return w.array(f, flexible)
}

// nullable walks a struct after its presence byte. As in the decoder, only -1 means null.
func (w *walker) nullable(s *shape) bool {
	if len(w.src) == 0 {
		return false
	}
	there := int8(w.src[0]) != -1
	w.src = w.src[1:]
	if !there {
		return true
	}
	w.Cost += s.goSize*9/8 + costPointer
	return w.structure(s)
}

func (w *walker) array(f *shapeField, flexible bool) bool {
	n, ok := w.length(flexible)
	if !ok || n <= 0 {
		return ok
	}
	least := f.width
	switch {
	case f.elem != nil:
		least = f.elem.minBytes
	case f.kind == kindStrings && flexible:
		least = 1
	case f.kind == kindStrings:
		least = 2
	}
	if n > len(w.src)/max(least, 1) {
		return false
	}
	if w.depth == 0 {
		w.Elements += int64(n)
	} else if f.elem != nil || f.width != 1 { // a byte, such as a record's acknowledgement, gets no answer of its own
		w.Inner += int64(n)
	}
	w.Cost += int64(n)*f.elemSize*9/8 + costString // size classes waste up to an eighth
	if f.elem == nil && f.kind == kindArray {
		return w.skip(n * f.width)
	}
	w.depth++
	for range n {
		if f.elem != nil {
			if !w.structure(f.elem) {
				return false
			}
			continue
		}
		l, ok := w.stringLen(flexible)
		if !ok || l < 0 || !w.text(l) {
			return false
		}
	}
	w.depth--
	return true
}

// tagSection skips tagged fields. Tags must ascend, as in Kafka, so none is decoded twice.
func (w *walker) tagSection(known uint32) bool {
	n, ok := w.uvarint()
	if !ok || int64(n) > int64(len(w.src)/2) {
		return false
	}
	last := int64(-1)
	unknown := 0
	for range n {
		tag, ok1 := w.uvarint()
		size, ok2 := w.uvarint()
		if !ok1 || !ok2 || int64(tag) <= last || uint64(size) > uint64(len(w.src)) {
			return false
		}
		last = int64(tag)
		w.src = w.src[size:]
		if tag < known {
			w.Cost += int64(size)*8 + 64
			continue
		}
		unknown++
		w.tags++
		w.tagBytes += int(size)
		w.Cost += costTag
		if w.tags > MaxUnknownTags || w.tagBytes > MaxUnknownTagBytes {
			return false
		}
	}
	if unknown > 0 {
		w.Cost += costTagMap
	}
	return true
}

func (w *walker) text(n int) bool {
	if n > 0 {
		w.Cost += int64(n)*9/8 + costString
	}
	return w.skip(max(n, 0))
}

// stringLen reads a string's length; -1 is null. As in Kafka, a compact string is no longer than a plain one can be.
func (w *walker) stringLen(flexible bool) (int, bool) {
	if flexible {
		n, ok := w.length(true)
		return n, ok && n <= math.MaxInt16
	}
	if len(w.src) < 2 {
		return 0, false
	}
	n := int16(binary.BigEndian.Uint16(w.src))
	w.src = w.src[2:]
	return int(n), n >= -1
}

// length reads the length of an array or of bytes; -1 is null.
func (w *walker) length(flexible bool) (int, bool) {
	if flexible {
		n, ok := w.uvarint()
		return int(n) - 1, ok && n <= 1<<31-1
	}
	if len(w.src) < 4 {
		return 0, false
	}
	n := int32(binary.BigEndian.Uint32(w.src))
	w.src = w.src[4:]
	return int(n), n >= -1
}

func (w *walker) uvarint() (uint32, bool) {
	v, n := binary.Uvarint(w.src[:min(len(w.src), binary.MaxVarintLen32)])
	w.src = w.src[n:]
	return uint32(v), n > 0 && v <= 1<<32-1
}

func (w *walker) skip(n int) bool {
	if n > len(w.src) {
		return false
	}
	w.src = w.src[n:]
	return true
}
