package expr

import (
	"bytes"
	"math"
	"strings"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
)

// jsonCursor walks over the members of a JSON value without decoding them. The text of a json
// column was checked when it was decoded; on malformed text the cursor stops and reports failure.
type jsonCursor struct {
	text  string
	at    int
	begun bool // inside of an object or array, the first member has been seen
	bad   bool
}

func (s *jsonCursor) space() { s.at = jsonscan.SkipSpace(scalar.Text(s.text), s.at) }

func (s *jsonCursor) take(c byte) bool {
	if s.at < len(s.text) && s.text[s.at] == c {
		s.at++
		return true
	}
	return false
}

// more steps to the next member of an object or array that ends with end. It reports
// whether there is one.
func (s *jsonCursor) more(end byte) bool {
	s.space()
	if s.take(end) {
		return false
	}
	if s.begun && !s.take(',') {
		s.bad = true
		return false
	}
	s.begun = true
	s.space()
	if s.at == len(s.text) {
		s.bad = true
	}
	return !s.bad
}

// missing returns the error of a lookup that came to the end.
func (s *jsonCursor) missing() error {
	if s.bad {
		return errBadJSON
	}
	return errNull
}

// str returns the string at the cursor with its quotes.
func (s *jsonCursor) str() (string, bool) {
	from := s.at
	if !s.take('"') {
		return "", false
	}
	s.at = max(from, jsonscan.SkipString(scalar.Text(s.text), s.at))
	return s.text[from:s.at], s.at > from
}

// value returns the raw value at the cursor.
func (s *jsonCursor) value() (string, bool) {
	from := s.at
	end, ok := valueEnd(scalar.Text(s.text), from)
	s.at = end
	return s.text[from:end], ok
}

// valueEnd returns the position after the value that begins at from.
func valueEnd(text []byte, from int) (int, bool) {
	if from < len(text) && text[from] != '{' && text[from] != '[' {
		if end := jsonscan.SkipPlain(text, from); end > 0 {
			return end, true
		}
	}
	end, err := jsonscan.SkipDeepValue(text, from, math.MaxInt)
	return end, err == nil
}

// key returns the name of the member at the cursor with its quotes, and steps to its value.
func (s *jsonCursor) key() (string, bool) {
	key, ok := s.str()
	s.space()
	ok = ok && s.take(':')
	s.space()
	return key, ok
}

// name is key without quotes and escapes.
func (s *jsonCursor) name() (string, bool) {
	key, ok := s.key()
	if !ok {
		return "", false
	}
	name, err := decodeString(key)
	return name, err == nil
}

func trimJSON(j string) string {
	if j != "" && j[0] > ' ' && j[len(j)-1] > ' ' {
		return j
	}
	return strings.Trim(j, " \t\r\n")
}

// sameKey compares a quoted key with a name.
func sameKey(quoted, name string) bool {
	raw := quoted[1 : len(quoted)-1]
	switch {
	case len(raw) <= len(name): // an escape is longer than its character
		return raw == name && strings.IndexByte(raw, '\\') < 0
	case name != "" && raw[0] != name[0] && raw[0] != '\\', strings.IndexByte(raw, '\\') < 0:
		return false
	}
	decoded, err := unquoteJSON(nil, quoted)
	return err == nil && string(decoded) == name
}

// unquoteJSON appends the text of a quoted JSON string. A lone surrogate becomes the
// replacement character, as in encoding/json.
func unquoteJSON(dst []byte, quoted string) ([]byte, error) {
	if len(quoted) < 2 || quoted[len(quoted)-1] != '"' {
		return nil, errBadJSON
	}
	for s := scalar.Text(quoted[1 : len(quoted)-1]); ; {
		i := bytes.IndexByte(s, '\\')
		if i < 0 {
			return append(dst, s...), nil
		}
		var err error
		if dst, i, err = jsonscan.Escape(append(dst, s[:i]...), s, i+1); err != nil {
			return nil, errBadJSON
		}
		s = s[i:]
	}
}
