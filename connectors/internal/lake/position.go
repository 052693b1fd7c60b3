package lake

import (
	"encoding/binary"
	"fmt"
)

// progress is a place within an object.
type progress struct {
	row    int64 // rows of a container before it, or line ends of text
	offset int64 // bytes of text before it, as UTF-8; in a container the same as row
}

// position is where a split continues. The objects that it has finished are marks.
//
//	version  readers  first  row  offset  length of name  name  object's version
//	1 byte   the rest are varints
type position struct {
	readers int64 // the objects were shared among
	// first counts the rows of all earlier objects. Added to a row's number, it gives the row an offset that
	// ascends through the split.
	first int64
	progress
	name, version string // of the object that is being read; "" between objects
}

const positionVersion = 'o'

func (p position) append(b []byte) []byte {
	b = appendVarints(append(b, positionVersion), p.readers, p.first, p.row, p.offset, int64(len(p.name)))
	return append(append(b, p.name...), p.version...)
}

func parsePosition(b []byte) (p position, err error) {
	if len(b) == 0 {
		return p, nil
	}
	var length int64
	rest, ok := cutVarints(b[1:], &p.readers, &p.first, &p.row, &p.offset, &length)
	if b[0] != positionVersion || !ok || length > int64(len(rest)) {
		return p, fmt.Errorf("position %x is not one of objects; was it written by a newer version?", b)
	}
	p.name, p.version = string(rest[:length]), string(rest[length:])
	return p, nil
}

// mark is a finished object: two varints and the version.
type mark struct {
	first, rows int64
	version     string
}

func (m mark) bytes() []byte { return append(appendVarints(nil, m.first, m.rows), m.version...) }

func parseMarks(stored map[string][]byte) (map[string]mark, error) {
	marks := make(map[string]mark, len(stored))
	for name, b := range stored {
		var m mark
		rest, ok := cutVarints(b, &m.first, &m.rows)
		if !ok {
			return nil, fmt.Errorf("the mark %x of %s is invalid; was it written by a newer version?", b, name)
		}
		m.version = string(rest)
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
