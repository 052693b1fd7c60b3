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
	if err := sc.decode(m, 0); err != nil {
		return nullValue, err
	}
	m.decodedText, m.decoded = j, m.openValues[0]
	return m.decoded, nil
}

// decode appends the value at the cursor to m.openValues.
func (s *jsonCursor) decode(m *rowMemory, depth int) error {
	s.space()
	switch {
	case depth > maxJSONDepth:
		return errBadJSON
	case s.take('['):
		return s.decodeParts(m, ']', depth)
	case s.take('{'):
		return s.decodeParts(m, '}', depth)
	}
	text, ok := s.value()
	if !ok {
		return errBadJSON
	}
	m.openValues = append(m.openValues, nullValue)
	return m.openValues[len(m.openValues)-1].decodeScalar(text)
}

// decodeParts is decode for an array or an object, after its bracket.
func (s *jsonCursor) decodeParts(m *rowMemory, end byte, depth int) error {
	from := s.at - 1
	firstName, first := len(m.openNames), len(m.openValues)
	for s.begun = false; s.more(end); s.begun = true {
		if end == '}' {
			name, ok := s.name()
			if !ok {
				return errBadJSON
			}
			m.openNames = append(m.openNames, name)
		}
		if err := s.decode(m, depth+1); err != nil {
			return err
		}
	}
	names, values := m.openNames[firstName:], m.openValues[first:]
	m.openNames, m.openValues = m.openNames[:firstName], m.openValues[:first]
	switch {
	case s.bad:
		return errBadJSON
	case end == '}':
		m.openValues = append(m.openValues, m.objectValue(names, values))
	default:
		m.openValues = append(m.openValues, m.listValue(cloneInSlab(&m.values, values)))
	}
	m.openValues[first].s = s.text[from:s.at]
	return nil
}

// decodeScalar makes v the tagged value of JSON that is neither an array nor an object. After an error v is null.
func (v *value) decodeScalar(text string) (err error) {
	*v = value{}
	switch {
	case text[0] == '"':
		v.k = kString
		v.s, err = decodeString(text)
	case text == "null":
		v.null = true
	case text == "true" || text == "false":
		v.setBool(text == "true")
	default:
		err = v.decodeNumber(text)
	}
	if err != nil {
		*v = nullValue
	}
	return err
}

func (v *value) decodeNumber(text string) (err error) {
	if i, end := jsonscan.ShortDigits(scalar.Text(text), 0); end == len(text) {
		v.k, v.i = kInt, i
		return nil
	}
	if strings.IndexByte(text, '.') < 0 && !strings.ContainsAny(text, "eE") {
		if i, err := strconv.ParseInt(text, 10, 64); err == nil {
			v.k, v.i = kInt, i
			return nil
		}
	}
	v.k, v.s = kFloat, text
	if v.f, err = strconv.ParseFloat(text, 64); err != nil && !errors.Is(err, strconv.ErrRange) { // beyond float64 it is an infinity
		return errBadJSON
	}
	return nil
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
