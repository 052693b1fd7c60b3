package lake

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// progress is a place within an object.
type progress struct {
	row    int64 // rows of a container before it, or line ends of text
	offset int64 // bytes of text before it, as UTF-8; in a container the same as row
}

// position is where a split continues. The objects that it has finished are marks.
//
//	version  readers  first  row  offset  length of name  name  object's identity
//	1 byte   the rest are varints
type position struct {
	readers int64 // the objects were shared among
	// first counts the rows of all earlier objects. Added to a row's number, it gives the row an offset that
	// ascends through the split.
	first int64
	progress
	name string // of the object that is being read; "" between objects
	identity
}

const positionVersion = 'o'

func (p position) append(b []byte) []byte {
	b = appendVarints(append(b, positionVersion), p.readers, p.first, p.row, p.offset, int64(len(p.name)))
	return p.identity.append(append(b, p.name...))
}

func parsePosition(b []byte) (p position, err error) {
	if len(b) == 0 {
		return p, nil
	}
	var length int64
	rest, ok := cutVarints(b[1:], &p.readers, &p.first, &p.row, &p.offset, &length)
	switch ok = ok && b[0] == positionVersion && length <= int64(len(rest)); {
	case ok && length == 0:
		p.version = string(rest) // a table's fingerprint
	case ok:
		p.name = string(rest[:length])
		p.identity, _, ok = cutIdentity(rest[length:])
	}
	if !ok {
		return p, fmt.Errorf("position %x is not one of objects; was it written by a newer version?", b)
	}
	return p, nil
}

// skip prepares a position between objects for one whose first rows were read earlier. Its next row gets the
// next offset.
func (p *position) skip(rows int64) {
	p.first, p.progress = p.first+p.row-rows, progress{rows, rows}
}

// span is a stretch of an object that was read without another object in between. It ends with the row of
// the number rows, and begins where the object's previous span ended.
type span struct{ first, rows int64 }

// maxSpans bounds the mark of a file that keeps growing in turns with others.
const maxSpans = 1000

// mark is a finished object.
//
//	first  rows  identity  first and rows of each earlier span
//	varints                varints
type mark struct {
	span
	identity
	earlier []span // of a file that has grown after it was read
}

func (m mark) bytes() []byte {
	b := m.identity.append(appendVarints(nil, m.first, m.rows))
	for _, s := range m.earlier {
		b = appendVarints(b, s.first, s.rows)
	}
	return b
}

// spansBefore returns the spans that precede one which is read now.
func (m mark) spansBefore(first int64) []span {
	if m.rows == 0 || m.first == first {
		return m.earlier
	}
	return append(slices.Clip(m.earlier), m.span)
}

func parseMarks(stored map[string][]byte) (map[string]mark, error) {
	marks := make(map[string]mark, len(stored))
	for name, b := range stored {
		var m mark
		rest, ok := cutVarints(b, &m.first, &m.rows)
		if ok {
			m.identity, rest, ok = cutIdentity(rest)
		}
		for ok && len(rest) > 0 {
			var s span
			rest, ok = cutVarints(rest, &s.first, &s.rows)
			m.earlier = append(m.earlier, s)
		}
		if !ok {
			return nil, fmt.Errorf("the mark %x of %s is invalid; was it written by a newer version?", b, name)
		}
		marks[name] = m
	}
	return marks, nil
}

func appendVarints(b []byte, values ...int64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, uint64(v))
	}
	return b
}

func cutVarints(b []byte, into ...*int64) (rest []byte, ok bool) {
	for _, to := range into {
		v, n := binary.Uvarint(b)
		if n <= 0 || int64(v) < 0 {
			return nil, false
		}
		*to, b = int64(v), b[n:]
	}
	return b, true
}
