package infer

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/query/notation"
)

// Limits that bound a survey's memory, although the names of JSON's fields can be data.
const (
	maxFields = 10 * maxColumns
	maxShapes = 1000 // that a field remembers
	// A field gives this many examples of one kind. Few values that are no numbers must stay few beside the sample.
	numberExamples = 20
	otherExamples  = 2
	// A field without a value in the sample also gives its first values, which show what is usual in it.
	firstValues     = 100
	firstValueBytes = 100
	maxFirstValues  = 20_000 // of all fields
)

// batchRows is how many rows a decoder collects.
const batchRows = 1024

const months = notation.Lefts | notation.Rights

// field is what a survey knows of a column or an object.
type field struct {
	path    []string
	members map[string]*field
	sampled *Column                // nil if the first guess lacks it
	text    bool                   // the sample has shown that it holds text, whatever follows
	odd     func(text []byte) bool // finds values that a type would reject or merge; can be nil

	values   int // that are not null
	months   notation.Set
	last     shape // spares most values a look into shapes
	shapes   map[shape]bool
	examples map[valueKind]int
}

// valueKind is what a guess can learn from a value.
type valueKind struct {
	notations   notation.Set // of the months, only whether each part can be one
	odd, number bool
}

// shape tells apart values of one kind, such as 1,249 and 1249,000.
type shape struct {
	notations notation.Set
	pattern   uint64 // see patternOf; its lowest bit is valueKind.odd
}

// example is a value that joins the sample.
type example struct {
	field  *field
	value  string // as the format writes it
	change string // of Debezium, which has the value
	place  place
}

// place is where a row lies. It is zero in a topic.
type place struct {
	file string
	line int64
}

func (v *Survey) newField(path []string, sampled *Column) *field {
	v.fields++
	f := &field{path: path, sampled: sampled, shapes: map[shape]bool{}, examples: map[valueKind]int{}}
	switch {
	case sampled == nil:
	case sampled.staysText():
		f.text = true
	case sampled.isTime():
		f.odd = v.first.rejecter(sampled.Type)
	case sampled.isNumeric():
		f.odd = sampled.twinFinder()
	}
	return f
}

// member returns a field of an object, or nil if there are more than a guess would use.
func (v *Survey) member(object *field, name []byte) *field {
	if f := object.members[string(name)]; f != nil {
		return f
	}
	if v.fields >= maxFields || len(object.members) > maxColumns || object.path != nil && len(object.members) > maxMembers {
		return nil
	}
	if object.members == nil {
		object.members = map[string]*field{}
	}
	path := append(slices.Clone(object.path), string(name))
	f := v.newField(path, v.first.column(strings.Join(path, ".")))
	object.members[string(name)] = f
	return f
}

// find returns the field at a path below f, or nil.
func (f *field) find(path []string) *field {
	if f == nil || len(path) == 0 {
		return f
	}
	return f.members[path[0]].find(path[1:])
}

// addValue counts a value, and keeps it if it can change the guess.
func (v *Survey) addValue(f *field, value []byte) {
	isJSON := v.cells == nil && !v.first.logfmt
	if f.text && (!isJSON || value[0] == '"') {
		f.values++
		return
	}
	text, written := value, notation.Set(0)
	switch {
	case !isJSON:
		written = notation.Of(value)
	case value[0] == '[':
		text, written = nil, notationsOfList(value)
	default:
		text, written = bytes.Trim(value, `"`), notation.OfJSON(value)
	}
	if !written.Within(notation.Missing) {
		f.values++
	}
	isNew := v.isNew(f, text, written)
	if c := f.sampled; c != nil && len(c.Values) > 0 {
		isNew = isNew && !(written.Within(c.seen) && slices.Contains(c.Values, string(text)))
	} else if f.values <= firstValues && len(value) <= firstValueBytes && len(v.examples) < maxFirstValues {
		isNew = isNew || !written.Within(notation.Missing|notation.Nested)
	}
	if isNew {
		v.examples = append(v.examples, example{f, string(value), string(v.change), v.place})
	}
}

// isNew reports whether a value is among a field's first of its kind.
func (v *Survey) isNew(f *field, text []byte, written notation.Set) bool {
	if written&^notation.Bare == notation.Integer && written == f.last.notations && f.odd == nil { // the commonest case
		return false
	}
	kind := valueKind{notations: written, odd: f.odd != nil && f.odd(text)}
	for _, part := range [...]notation.Set{notation.Lefts, notation.Rights} {
		if written.Has(part) {
			kind.notations |= part
		}
	}
	if written.Has(notation.Long) && !fitsInt64(text) {
		kind.odd = true
	}
	if !(written & months).Within(f.months) {
		f.months |= written & months
		return true
	}
	s := shape{kind.notations, patternOf(text) << 1}
	if kind.odd {
		s.pattern++
	}
	if s == f.last {
		return false
	}
	f.last = s
	if f.shapes[s] {
		return false
	}
	if len(f.shapes) < maxShapes {
		f.shapes[s] = true
	}
	kind.number = v.first.couldBeNumber(string(bytes.TrimSpace(text)))
	f.examples[kind]++
	return f.examples[kind] <= otherExamples || kind.number && f.examples[kind] <= numberExamples
}

func fitsInt64(digits []byte) bool {
	_, err := strconv.ParseInt(string(digits), 10, 64)
	return err == nil
}

// patternOf hashes the beginning of a text, in which all digits are alike, and so are all words.
func patternOf(text []byte) uint64 {
	const enough = 40 // for any number or time
	hash, previous := uint64(1), byte(0)
	for _, b := range text[:min(len(text), enough)] {
		switch {
		case b-'0' <= 9:
			b = '9'
		case b|0x20-'a' < 26:
			b = 'a'
		}
		if b != 'a' || previous != 'a' {
			hash = hash*131 + uint64(b)
		}
		previous = b
	}
	return hash
}

// notationsOfList returns those notations of a list's elements that decide on its type.
func notationsOfList(list []byte) notation.Set {
	written := notation.Nested
	for element, p := valueAfter(list, 0); element != nil; element, p = valueAfter(list, p) {
		switch element[0] {
		case '"':
			written |= notation.Quoted
		case '[', '{':
			written |= notation.Member
		default:
			one := notation.OfJSON(element)
			written |= one & (notation.Integer | notation.Long | notation.Boolean | notation.Exponent)
			if one.Has(notation.Fractions) {
				written |= notation.Exponent
			}
		}
	}
	return written
}

// exampleRows returns a row of JSON or logfmt for each example.
func (in *sample) exampleRows() (rows []string) {
	for _, e := range in.examples {
		row := e.value
		switch {
		case e.change != "":
			row = e.change
		case in.survey.first.logfmt:
			row = e.field.path[0] + "=" + row
		default:
			for _, name := range slices.Backward(e.field.path) {
				key, _ := json.Marshal(name) // any text has a form in JSON
				row = "{" + string(key) + ":" + row + "}"
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// Surprise names the first value beyond the sample that may have changed a column's type, or returns "".
func (s *Source) Surprise(column string) string {
	for _, e := range s.sample.examples {
		c, text := e.field.sampled, strings.Trim(e.value, `"`)
		switch {
		case c == nil || c.Name() != column || e.value == "null" || notation.Of([]byte(text)).Within(c.seen|s.harmless(c)):
		case e.place.file == "":
			return fmt.Sprintf("%.40q", text)
		default:
			return fmt.Sprintf("%.40q in %s, line %d", text, e.place.file, e.place.line)
		}
	}
	return ""
}
