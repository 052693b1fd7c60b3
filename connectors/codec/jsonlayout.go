package codec

import (
	"bytes"

	"github.com/millrace/millrace/internal/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// Limits of a layout. Larger rows always take the slow path.
const (
	maxLayoutFields = 1024
	maxLayoutBytes  = 32 << 10
)

// Learning is wasted if the layout keeps changing. After maxMisses consecutive misses, only one row
// in retryEvery is learned.
const (
	maxMisses  = 8
	retryEvery = 16
)

// layout is the text between the values of the previous row.
//
//	{"ad":  "a"  ,"price":  15  , "at":  1700000000000  }
//	^text   ^value          ^      ^text                ^tail
type layout struct {
	parts   []layoutPart
	tail    []byte
	missing []int // fields that the row did not have
	known   bool

	text   []byte // the bytes of all parts and the tail
	over   bool   // do not learn this row: too large, or too many misses
	misses int    // consecutive rows that did not match the layout
}

type layoutPart struct {
	matcher
	end   int // of the text in layout.text
	field int // skipped, or an index into fields
	op    layoutOp
}

// layoutOp selects a specialized parser, based on the previous row's value. Anything it cannot
// handle falls back to jsonDecoder.value.
type layoutOp uint8

const (
	opValue      layoutOp = iota
	opInt                 // digits, for a column of Int64
	opTime                // digits, for a column of Timestamp
	opDecimal             // digits with a point, for a column of Decimal
	opString              // for a column of String
	opSkipString          // a string that is not wanted
	opSkipDigits          // digits that are not wanted
	opSkipBool            // true or false, not wanted
)

// matcher compares a short text as two words, its first and its last eight bytes,
// which overlap if it has fewer than sixteen. That is cheaper than a call, and it
// has no branch on the length.
type matcher struct {
	text           []byte
	size           int
	need           int // bytes that the two words need
	head, headMask uint64
	last, lastMask uint64
	lastAt         int
	long           bool // there are bytes between the two words
}

func newMatcher(text []byte) matcher {
	m := matcher{text: text, size: len(text), need: max(len(text), 8), headMask: ^uint64(0)}
	var first [8]byte
	copy(first[:], text)
	m.head = jsonscan.Word(first[:], 0)
	if m.size < 8 {
		m.headMask = 1<<(8*m.size) - 1
	}
	m.last, m.lastMask = m.head, m.headMask
	if m.size > 8 {
		m.lastAt = m.size - 8
		m.last, m.lastMask = jsonscan.Word(text, m.lastAt), ^uint64(0)
	}
	m.long = m.size > 16
	return m
}

// at reports whether the text occurs at p.
func (m *matcher) at(v []byte, p int) bool {
	if p+m.need > len(v) {
		return bytes.HasPrefix(v[p:], m.text)
	}
	return m.wordsAt(v, p) && (!m.long || string(v[p+8:p+m.lastAt]) == string(m.text[8:m.lastAt]))
}

// wordsAt compares the two words. Unlike at, it is small enough to be inlined.
func (m *matcher) wordsAt(v []byte, p int) bool {
	return (jsonscan.Word(v, p)^m.head)&m.headMask|(jsonscan.Word(v, p+m.lastAt)^m.last)&m.lastMask == 0
}

func (l *layout) forget() {
	l.parts, l.missing, l.text = l.parts[:0], l.missing[:0], l.text[:0]
	l.known = false
	l.misses++
	l.over = l.misses > maxMisses && l.misses%retryEvery != 0
}

func (l *layout) add(between []byte, field int, op layoutOp) {
	if l.over || len(l.parts) == maxLayoutFields || len(l.text)+len(between) > maxLayoutBytes {
		l.over = true
		return
	}
	l.text = append(l.text, between...)
	l.parts = append(l.parts, layoutPart{end: len(l.text), field: field, op: op})
}

// finish builds the matchers, now that l.text is no longer reallocated.
func (l *layout) finish(tail []byte) {
	if l.over || len(l.text)+len(tail) > maxLayoutBytes {
		return
	}
	l.text = append(l.text, tail...)
	from := 0
	for i := range l.parts {
		part := &l.parts[i]
		part.matcher = newMatcher(l.text[from:part.end])
		from = part.end
	}
	l.tail = l.text[from:]
	l.known = true
}

// opOf returns the layoutOp for a value that starts with c.
func (d *jsonDecoder) opOf(field int, c byte) layoutOp {
	if field == skipped {
		switch {
		case c == '"':
			return opSkipString
		case c-'0' <= 9:
			return opSkipDigits
		case c == 't' || c == 'f':
			return opSkipBool
		}
		return opValue
	}
	switch kind := d.fields[field].typ.Kind; {
	case d.connect && kind == columnar.String: // see connectValue
	case c == '"' && kind == columnar.String:
		return opString
	case c-'0' <= 9 && kind == columnar.Int64:
		return opInt
	case c-'0' <= 9 && kind == columnar.Timestamp && d.fields[field].unit.scale > 0 && d.times.layout == "":
		return opTime
	case c-'0' <= 9 && kind == columnar.Decimal:
		return opDecimal
	}
	return opValue
}

// fastPath reads the row at p using the previous row's layout and returns the index after it. On
// failure it returns -1 and leaves a partial row in the columns.
func (d *jsonDecoder) fastPath(v []byte, p int) int {
	for i := range d.layout.parts {
		part := &d.layout.parts[i]
		if part.long || p+part.need > len(v) {
			if !part.at(v, p) {
				return -1
			}
		} else if !part.wordsAt(v, p) {
			return -1
		}
		if p += part.size; p >= len(v) {
			return -1
		}
		switch part.op {
		case opInt:
			n, end := jsonscan.ShortDigits(v, p)
			f := &d.fields[part.field]
			if end == 0 {
				break
			}
			f.col.AppendInt64(n)
			p = end
			continue
		case opTime:
			n, end := jsonscan.ShortDigits(v, p)
			f := &d.fields[part.field]
			if end == 0 || n < f.unit.from || n >= f.unit.end {
				break
			}
			f.col.AppendInt64(n * f.unit.scale)
			p = end
			continue
		case opDecimal:
			f := &d.fields[part.field]
			units, end := shortDecimal(v, p, int(f.typ.Scale))
			if end == 0 {
				break
			}
			f.col.AppendInt64(units)
			p = end
			continue
		case opString:
			if v[p] != '"' {
				break
			}
			if end, ok := jsonscan.PlainString(v, p+1); ok {
				d.fields[part.field].col.AppendBytes(v[p+1 : end])
				p = end + 1
				continue
			}
		case opSkipString:
			if v[p] != '"' {
				break
			}
			if p = jsonscan.SkipString(v, p+1); p == 0 {
				return -1
			}
			continue
		case opSkipBool:
			if len(v) >= p+4 && string(v[p:p+4]) == "true" {
				p += 4
				continue
			}
			if len(v) >= p+5 && string(v[p:p+5]) == "false" {
				p += 5
				continue
			}
		case opSkipDigits:
			if end := jsonscan.SkipDigits(v, p); end > p {
				p = end
				continue
			}
		}
		var err error
		if p, err = d.value(part.field, v, p); err != nil {
			return -1
		}
	}
	if !bytes.HasPrefix(v[p:], d.layout.tail) {
		return -1
	}
	for _, f := range d.layout.missing {
		d.fields[f].col.AppendNull()
	}
	return p + len(d.layout.tail)
}

// shortDecimal reads an unscaled decimal with exactly scale fraction digits; otherwise end is 0. As
// with jsonscan.ShortDigits, the layout checks what follows.
func shortDecimal(v []byte, p, scale int) (units int64, end int) {
	units, end = jsonscan.ShortDigits(v, p)
	if scale == 0 {
		return units, end
	}
	last := end + scale
	if end == 0 || last >= len(v) || v[end] != '.' || last-p > columnar.DecimalDigits {
		return 0, 0
	}
	for _, c := range v[end+1 : last+1] {
		if c-'0' > 9 {
			return 0, 0
		}
		units = units*10 + int64(c-'0')
	}
	return units, last + 1
}
