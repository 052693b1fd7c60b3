package expr

import (
	"errors"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
)

// maxJSONDepth is the nesting that encoding/json accepts.
const maxJSONDepth = 10_000

// decodeJSON returns a JSON value as a tagged value. Integers stay integers. Arrays, objects and
// floats keep their text in s, so that what an expression only passes on stays as it was written.
func (m *rowMemory) decodeJSON(j string) (value, error) {
	if j == m.decodedText && j != "" {
		return m.decoded, nil
	}
	m.openValues, m.openNames = m.openValues[:0], m.openNames[:0]
	sc := jsonCursor{text: j}
	v, err := sc.decode(m, 0)
	if err == nil {
		m.decodedText, m.decoded = j, v
	}
	return v, err
}

func (s *jsonCursor) decode(m *rowMemory, depth int) (v value, err error) {
	s.space()
	from := s.at
	switch {
	case depth > maxJSONDepth:
		return nullValue, errBadJSON
	case s.take('['):
		v, err = s.decodeParts(m, ']', depth)
	case s.take('{'):
		v, err = s.decodeParts(m, '}', depth)
	default:
		text, ok := s.value()
		if !ok {
			return nullValue, errBadJSON
		}
		return decodeScalar(text)
	}
	v.s = s.text[from:s.at]
	return v, err
}

// decodeParts reads the rest of an array or object.
func (s *jsonCursor) decodeParts(m *rowMemory, end byte, depth int) (value, error) {
	firstName, first := len(m.openNames), len(m.openValues)
	for s.begun = false; s.more(end); s.begun = true {
		if end == '}' {
			name, ok := s.name()
			if !ok {
				return nullValue, errBadJSON
			}
			m.openNames = append(m.openNames, name)
		}
		v, err := s.decode(m, depth+1)
		if err != nil {
			return nullValue, err
		}
		m.openValues = append(m.openValues, v)
	}
	names, values := m.openNames[firstName:], m.openValues[first:]
	m.openNames, m.openValues = m.openNames[:firstName], m.openValues[:first]
	switch {
	case s.bad:
		return nullValue, errBadJSON
	case end == '}':
		return m.objectValue(names, values), nil
	}
	return m.listValue(cloneInSlab(&m.values, values)), nil
}

func decodeScalar(text string) (value, error) {
	switch {
	case text == "null":
		return nullValue, nil
	case text == "true" || text == "false":
		return boolValue(text == "true"), nil
	case text[0] == '"':
		s, err := decodeString(text)
		return value{k: kString, s: s}, err
	}
	if i, end := jsonscan.ShortDigits(scalar.Text(text), 0); end == len(text) {
		return value{k: kInt, i: i}, nil
	}
	if !strings.ContainsAny(text, ".eE") {
		if i, err := strconv.ParseInt(text, 10, 64); err == nil {
			return value{k: kInt, i: i}, nil
		}
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) { // beyond float64 it is an infinity
		return nullValue, errBadJSON
	}
	return value{k: kFloat, f: f, s: text}, nil
}

// decodeString returns the text of a quoted JSON string.
func decodeString(quoted string) (string, error) {
	if strings.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], nil
	}
	s, err := unquoteJSON(nil, quoted)
	return string(s), err
}

// jsonElements takes the text of a JSON array and returns its elements undecoded, for a column.
func jsonElements(e *Eval, args []value) (value, error) {
	sc, elems := jsonCursor{text: trimJSON(args[0].s)}, e.flat[:0]
	if sc.text == "null" {
		return nullValue, nil
	}
	if !sc.take('[') {
		return nullValue, errors.New(clip(sc.text, 40) + " is not an array")
	}
	for sc.more(']') {
		text, ok := sc.value()
		if !ok {
			return nullValue, errBadJSON
		}
		elems = append(elems, value{k: kJSON, s: text, null: text == "null"})
	}
	if sc.bad {
		return nullValue, errBadJSON
	}
	e.flat = elems
	return e.listValue(elems), nil
}
