package codec

import (
	"bytes"

	"github.com/millrace/millrace/internal/text/jsonscan"
)

// A JSON file holds single-line or multi-line objects, concatenated or in arrays. Each object is a
// row, and the whitespace, commas and array brackets between them are ignored.

// Head implements Framer.
func (d *jsonDecoder) Head([]byte, bool) (n int, ok bool, err error) { return 0, true, nil }

// Line implements Framer. It rejects lines that do not end in a closing brace.
func (d *jsonDecoder) Line(line []byte) (row []byte) {
	if line = trimEnd(line); len(line) == 0 || line[len(line)-1] != '}' {
		return nil
	}
	return line
}

// Next implements Framer.
func (d *jsonDecoder) Next(text []byte, _ int, whole bool) (row []byte, n int) {
	if len(text) == 0 {
		return nil, 0
	}
	if p := skipBetween(text, 0); p > 0 {
		return nil, p
	}
	if !whole && endsInBracket(text) {
		return nil, 0
	}
	if text[0] != '{' {
		return firstLine(text, whole)
	}
	end, depth, found := objectEnd(text)
	if found == rowWhole {
		behind := skipBetween(text, end)
		lineEnd := bytes.IndexByte(text[end:behind], '\n')
		switch {
		case lineEnd >= 0:
			return text[:end], end + lineEnd + 1
		case !whole && (behind == len(text) || endsInBracket(text[behind:])):
			return nil, 0
		case behind == len(text) || text[behind] == '{':
			return text[:end], behind
		}
		found = rowBroken // trailing text invalidates the line
	}
	if found == rowOpen && !whole {
		return nil, 0
	}
	if last := bytes.LastIndexByte(text[:end], '\n'); depth > maxRetriedDepth && last >= 0 {
		return trimEnd(text[:last]), last + 1
	}
	return firstLine(text, whole)
}

// maxRetriedDepth is how deep an object can be where it breaks, and yet cost only its first line. Each of
// the lines that opened it would be read to the same place again, so beyond this they are one row.
const maxRetriedDepth = 32

// endsInBracket reports whether text is just an opening bracket and whitespace.
func endsInBracket(text []byte) bool {
	return text[0] == '[' && jsonscan.SkipSpace(text, 1) == len(text)
}

// skipBetween skips the separators between objects. It stops at an array of non-objects.
func skipBetween(text []byte, p int) int {
	for ; p < len(text); p++ {
		switch c := text[p]; {
		case isBetween(c):
		case c == '[':
			if next := jsonscan.SkipSpace(text, p+1); next == len(text) || text[next] != '{' && text[next] != ']' && text[next] != '[' {
				return p
			}
		default:
			return p
		}
	}
	return p
}

func isBetween(c byte) bool {
	switch c {
	case ' ', '\t', '\r', '\n', ',', ']', 0x1e: // 0x1e is the record separator of RFC 7464
		return true
	}
	return false
}

// objectEnd finds the end of the first object in text. A newline in a string, or an object where
// none is allowed, means that the line was truncated and the next one starts a new row. Unless the object
// is whole, end and depth tell where the search has stopped.
func objectEnd(text []byte) (end, depth int, found rowFound) {
	var objects [jsonscan.MaxDepth / 64]uint64 // a bit per level: an object, not an array
	last := byte(0)                            // last is the last non-space byte
	for p := 0; p < len(text); p++ {
		c := text[p]
		switch c {
		case ' ', '\t', '\r', '\n':
			continue
		case '"':
			next := jsonscan.SkipString(text, p+1)
			if next == 0 {
				next = len(text)
			}
			if bytes.IndexByte(text[p:next], '\n') >= 0 {
				return p, depth, rowBroken
			}
			p = next - 1
		case '{', '[':
			inObject := depth > 0 && objects[(depth-1)/64]>>((depth-1)%64)&1 == 1
			if depth == jsonscan.MaxDepth || c == '{' && depth > 0 && last != ':' && last != '[' && (last != ',' || inObject) {
				return p, depth, rowBroken
			}
			objects[depth/64] &^= 1 << (depth % 64)
			if c == '{' {
				objects[depth/64] |= 1 << (depth % 64)
			}
			depth++
		case '}', ']':
			depth--
			if (objects[depth/64]>>(depth%64)&1 == 1) != (c == '}') {
				return p, depth, rowBroken
			}
			if depth == 0 {
				return p + 1, 0, rowWhole
			}
		}
		last = c
	}
	return len(text), depth, rowOpen
}

// Skip implements Framer. It is a streaming version of objectEnd.
func (d *jsonDecoder) Skip() func([]byte) (int, bool) {
	s := jsonSkip{}
	return func(text []byte) (n int, done bool) {
		if s.depth == 0 && len(text) > 0 && text[0] != '{' {
			return skipLine(text) // not an object: skip the line
		}
		for n < len(text) && !done {
			if s.newLine && text[n] == '{' && s.last != ':' && s.last != '[' && s.last != ',' {
				return n, true // the next row: this one was cut off
			}
			done = s.step(text[n])
			n++
		}
		return n, done
	}
}

// jsonSkip is the state of a Skip.
type jsonSkip struct {
	inString, escaped bool
	newLine           bool // only spaces since the last newline
	depth             int
	last              byte // the last non-space byte
}

// step consumes one byte and reports whether it ends the value.
func (s *jsonSkip) step(c byte) (done bool) {
	switch {
	case s.escaped:
		s.escaped = false
	case s.inString:
		s.escaped, s.inString = c == '\\', c != '"'
		return c == '\n'
	case c == '"':
		s.inString = true
	case c == '{' || c == '[':
		s.depth++
	case c == '}' || c == ']':
		s.depth--
	case c == '\n':
		s.newLine = true
		return false
	}
	if c != ' ' && c != '\t' && c != '\r' {
		s.last, s.newLine = c, false
	}
	return s.depth == 0
}
