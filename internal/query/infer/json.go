package infer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// A deeper object stays json. So does one with more members: its keys are probably data.
const (
	maxDepth   = 4
	maxMembers = 50
)

var errNoObject = errors.New(`a row must be a JSON object with fields, such as {"price": 5}`)

var jsonStart = regexp.MustCompile(`^[\s\x1e\[]*\{\s*["}]`)

func (in *sample) isJSON() bool {
	head := in.head()
	if in.named != "" {
		return in.named == "json"
	}
	return jsonStart.MatchString(strings.Join(head, "")) || 2*count(head, isObject) > len(head)
}

// objects returns the rows that are JSON objects.
func (in *sample) objects() []string {
	// Framing does not depend on the schema, and JSON has no header that could be wrong.
	d, _ := (&Source{Format: "json", Columns: []*Column{textColumn("any")}}).decoder()
	var objects []string
	_ = in.eachRow(d, func(row []byte) {
		if text := string(row); isObject(text) {
			objects = append(objects, text)
		}
	})
	return objects
}

func (s *Source) readJSON(in *sample) error {
	var objects []string
	if envelope, ok := in.cutEnvelope(); ok && !in.whole {
		objects = []string{envelope}
	} else {
		objects = in.objects()
	}
	if len(objects) > 0 && isChange(objects[0]) {
		defer s.limitColumns()
		return s.readChanges(in, append(objects, in.exampleRows()...))
	}
	listed := in.listedObjects()
	if len(listed) > 0 {
		s.options["rows"], objects = wholeRecord, append(objects, listed...)
	}
	s.Format, s.Columns = "json", flatten(objectColumns(nil, objects), len(objects))
	if list := s.findEnvelope(in, objects); list != nil {
		if err := s.openEnvelope(in, list, objects); err != nil {
			return err
		}
	} else if in.examples != nil {
		objects = append(objects, in.exampleRows()...)
		s.Columns = flatten(objectColumns(nil, objects), len(objects))
	}
	if len(s.Columns) == 0 {
		return in.whyNoObject()
	}
	s.limitColumns()
	if v := in.survey; v != nil {
		for _, c := range s.Columns {
			v.count(c, v.row.find(c.Path))
		}
	}
	s.dropStrays()
	for _, name := range in.hints.Numbers {
		s.typeNumber(name)
	}
	for _, c := range s.Columns {
		switch k := c.Type.Kind; {
		case slices.Contains(in.hints.Numbers, c.Name()):
		case k == columnar.Float64 && allIntegers(c.Values):
			c.Type.Kind = columnar.JSON // beyond int64, where a float would lose digits
		case k == columnar.Float64 && s.isMoney(c, "."):
			s.adopt(c, money)
		case k != columnar.String && k != columnar.JSON || slices.ContainsFunc(c.Values, isNested):
		case s.findQuotedNumbers(c):
		case k == columnar.JSON:
			s.note(Finding{Kind: StrayValues, Column: c.Name(), remedy: convertJSON}, "%s has values of several types and is read as json", c.Name())
		}
	}
	s.noteSpellings()
	s.findTimes()
	return nil
}

// noteSpellings notes the fields that differ only in case. Each is a column of its own, so a sum of one omits the other's rows.
func (s *Source) noteSpellings() {
	first := map[string]*Column{}
	for _, c := range s.Columns {
		folded := strings.ToLower(c.Name())
		other := first[folded]
		if other == nil {
			first[folded] = c
			continue
		}
		for _, name := range []string{other.Name(), c.Name()} {
			s.note(Finding{Column: name}, "%s and %s are two columns; if they mean the same, combine them with coalesce", other.Name(), c.Name())
		}
	}
}

// limitColumns drops the columns of JSON beyond maxColumns.
func (s *Source) limitColumns() {
	if len(s.Columns) > maxColumns {
		s.Columns, s.Cut = s.Columns[:maxColumns], true
		s.note(Finding{}, "the schema stops at %d columns; add others that you need", maxColumns)
	}
}

// whyNoObject returns the syntax error of a file that was read whole, or else errNoObject.
func (in *sample) whyNoObject() error {
	if in.topic != "" || !in.whole {
		return errNoObject
	}
	text := in.files()[0]
	if syntax, ok := errors.AsType[*json.SyntaxError](json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage))); ok {
		return fmt.Errorf("line %d is not valid JSON: %w", 1+bytes.Count(text[:max(syntax.Offset-1, 0)], []byte("\n")), syntax)
	}
	return errNoObject
}

// objectColumns returns a column, below path, for each member that any of the objects has.
func objectColumns(path, objects []string) []*Column {
	var columns []*Column
	byName := map[string]*Column{}
	for _, object := range objects {
		for key, value := range rawMembers([]byte(object)) {
			name := string(key)
			c := byName[name]
			if c == nil {
				if name == "" || len(columns) > maxColumns { // one more shows that there are too many
					continue
				}
				c = textColumn(append(slices.Clone(path), name)...)
				byName[name], columns = c, append(columns, c)
			}
			c.addJSON(string(value))
		}
	}
	for _, c := range columns {
		c.Type.Nullable = len(c.Values) < len(objects)
	}
	return columns
}

func (c *Column) addJSON(value string) {
	c.seen |= notation.OfJSON([]byte(value))
	switch {
	case value == "null":
	case isNested(value):
		c.add(value, columnar.JSON, columnar.JSON)
	case value[0] == '"':
		text := unquote(value)
		c.add(text, textKind(text), columnar.JSON)
	default:
		c.add(value, literalKind(value), columnar.JSON)
	}
}

// flatten replaces each column of objects by its members.
func flatten(columns []*Column, rows int) []*Column {
	var flat []*Column
	for _, c := range columns {
		c.Type.Nullable = len(c.Values) < rows
		clashes := func(other *Column) bool { return strings.HasPrefix(other.Name(), c.Name()+".") }
		if c.Type.Kind == columnar.JSON && len(c.Path) < maxDepth && count(c.Values, isObject) == len(c.Values) && !slices.ContainsFunc(columns, clashes) {
			if inner := objectColumns(c.Path, c.Values); len(inner) > 0 && len(inner) <= maxMembers {
				flat = append(flat, flatten(inner, rows)...)
				continue
			}
		}
		flat = append(flat, c)
	}
	return flat[:min(len(flat), maxColumns+1)]
}

// members returns the JSON values of an object by their names.
func members(object string) map[string]string {
	all := map[string]string{}
	for name, value := range rawMembers([]byte(object)) {
		all[string(name)] = string(value)
	}
	return all
}

// rawMembers yields the names and the JSON values of an object in order, and nothing for other text.
func rawMembers(v []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for p, mark := jsonscan.SkipSpace(v, 0), byte('{'); p < len(v) && v[p] == mark; mark = ',' {
			quoted, colon := valueAfter(v, p)
			if quoted == nil || quoted[0] != '"' || colon == len(v) || v[colon] != ':' {
				return
			}
			name := quoted[1 : len(quoted)-1]
			if bytes.IndexByte(name, '\\') >= 0 || !utf8.Valid(name) {
				name = []byte(unquote(string(quoted)))
			}
			var value []byte
			if value, p = valueAfter(v, colon); value == nil || !yield(name, value) {
				return
			}
		}
	}
}

// valueAfter returns the JSON value behind the mark at p, or nil, and the index of the next mark.
func valueAfter(v []byte, p int) (value []byte, next int) {
	if p = jsonscan.SkipSpace(v, p+1); p >= len(v) {
		return nil, p
	}
	end, err := jsonscan.SkipValue(v, p)
	if err != nil || end == p {
		return nil, p
	}
	return v[p:end], jsonscan.SkipSpace(v, end)
}

// unquote returns the text of a JSON string.
func unquote(quoted string) string {
	if !strings.Contains(quoted, `\`) && utf8.ValidString(quoted) {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal([]byte(quoted), &text) // a bad escape gives "", and the check reports its row
	return text
}

func isObject(text string) bool {
	return strings.HasPrefix(strings.TrimSpace(text), "{") && json.Valid([]byte(text))
}

func isNested(text string) bool { return strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[") }
