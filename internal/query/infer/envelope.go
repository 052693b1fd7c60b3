package infer

import (
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

// batchWords name a list whose elements are the events, not the details of one.
var batchWords = []string{"records", "events", "data", "results", "readings", "samples", "messages", "entries", "batch", "value", "features"}

// InEnvelope reports whether the column is repeated in all rows of an envelope.
func (s *Source) InEnvelope(c *Column) bool {
	return s.options["rows"] != "" && s.options["rows"] != wholeRecord && len(c.Path) > 1 && c.Path[0] == codec.EnvelopeColumn
}

// wholeRecord is the value of the option rows for records that are lists.
const wholeRecord = "."

// listedObjects returns the objects in the records that are lists. It returns nil for a file, whose lists need no option.
func (in *sample) listedObjects() []string {
	var lists []string
	for _, r := range in.records {
		if text := strings.TrimSpace(string(r.Value)); in.topic != "" && strings.HasPrefix(text, "[") {
			lists = append(lists, text)
		}
	}
	objects := elementsOf(lists)
	return objects[:min(len(objects), SampleRecords)]
}

// findEnvelope returns the column whose lists hold the rows, or nil if the objects are the rows.
// An order with its lines is a row, so it takes more than a list to make an envelope.
func (s *Source) findEnvelope(in *sample, objects []string) *Column {
	list := longestList(s.Columns, len(objects))
	if list == nil || s.options["rows"] == wholeRecord {
		return nil
	}
	elements := elementsOf(list.Values[:min(len(list.Values), headLines)])
	elements = elements[:min(len(elements), literalLines)]
	timed := hasTime(flatten(objectColumns(nil, elements), len(elements)))
	document := len(objects) <= len(in.fileStarts) && !slices.Contains([]string{".jsonl", ".ndjson"}, extension(in.path))
	switch {
	case len(s.Columns) == 1, document, timed && (list.Named(batchWords...) || !hasTime(s.Columns)):
		return list
	case timed:
		s.note(Finding{Kind: PipelineOption}, "the elements of %s have times of their own; if they are the events, set the format's rows: %[1]s", list.Name())
	}
	return nil
}

// longestList returns the largest column that is a list of objects in most rows, or nil.
func longestList(columns []*Column, rows int) (longest *Column) {
	most := 0
	for _, c := range columns {
		size := 0
		for _, v := range c.Values {
			if v[:min(len(v), 1)] == "[" && jsonStart.MatchString(v) {
				size += len(v)
			}
		}
		addressable := strings.Count(c.Name(), ".") == len(c.Path)-1
		if c.Type.Kind == columnar.JSON && addressable && 2*len(c.Values) > rows && size > most {
			longest, most = c, size
		}
	}
	return longest
}

// elementsOf returns the objects in JSON lists.
func elementsOf(lists []string) (objects []string) {
	for _, list := range lists {
		var elements []json.RawMessage
		_ = json.Unmarshal([]byte(list), &elements) // another value has none
		for _, e := range elements {
			if e[0] == '{' {
				objects = append(objects, string(e))
			}
		}
	}
	return objects
}

// hasTime reports whether JSON columns would give an event time. It leaves them as they are.
func hasTime(columns []*Column) bool {
	probe := Source{Format: "json", options: map[string]string{}}
	for _, c := range columns {
		probe.Columns = append(probe.Columns, &Column{Path: c.Path, Type: c.Type, Values: c.Values[:min(len(c.Values), headLines)]})
	}
	probe.findTimes()
	return probe.Time != nil
}

// openEnvelope replaces the columns by those of the list's elements. If there are several envelopes,
// their other members are kept, since they tell the rows apart.
func (s *Source) openEnvelope(in *sample, list *Column, envelopes []string) error {
	s.options["rows"] = list.Name()
	s.note(Finding{Kind: PipelineOption}, "the rows are the elements of %s; to read the objects around them instead, remove the format's rows", list.Name())
	outer := s.Columns
	s.Columns = []*Column{textColumn("any")}
	for _, c := range outer {
		if len(envelopes) > 1 && c.Type.Kind != columnar.JSON {
			s.Columns = append(s.Columns, textColumn(append([]string{codec.EnvelopeColumn}, c.Path...)...))
		}
	}
	d, err := s.decoder()
	if err != nil {
		return err
	}
	var rows []string
	size := 0
	for _, envelope := range envelopes {
		elements, err := d.(codec.Unpacker).Unpack([]byte(envelope))
		if err != nil {
			continue // the check reports it
		}
		for e := range elements {
			if size += len(e); len(rows) < SampleRecords && size < 2*SampleBytes && e[0] == '{' {
				rows = append(rows, string(e))
			}
		}
	}
	rows = append(rows, in.exampleRows()...)
	var own, shared []*Column
	for _, c := range flatten(objectColumns(nil, rows), len(rows)) {
		if !s.InEnvelope(c) {
			own = append(own, c)
		} else if len(c.Values) > 0 {
			shared = append(shared, c)
		}
	}
	s.Columns = append(own, shared...)
	return nil
}

// cutEnvelope returns the object within which the sample ends, closed after the last whole element
// of its list. ok is false if the sample goes beyond its first object.
func (in *sample) cutEnvelope() (object string, ok bool) {
	if in.topic != "" {
		return "", false
	}
	text := strings.TrimSpace(string(in.files()[0]))
	d := json.NewDecoder(strings.NewReader(text))
	end, depth := int64(0), 0 // after the last element, and the objects around its list
	var closers []byte        // of the open objects and lists, outermost first
	for {
		token, err := d.Token()
		if err != nil {
			return text[:end] + "]" + strings.Repeat("}", depth), end > 0 && (err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF))
		}
		switch token {
		case json.Delim('{'):
			closers = append(closers, '}')
		case json.Delim('['):
			closers = append(closers, ']')
		case json.Delim('}'), json.Delim(']'):
			closers = closers[:len(closers)-1]
		}
		if len(closers) == 0 || closers[0] != '}' {
			return "", false
		}
		if token == json.Delim('}') && slices.Index(closers, ']') == len(closers)-1 {
			end, depth = d.InputOffset(), len(closers)-1
		}
	}
}
