package infer

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/operators/columnar"
)

// wholeRow is the column in which a survey receives each object of JSON.
const wholeRow = "(row)"

// Survey is what one pass over the input has found: the kinds of values in each field and their number,
// and the rows of totals.
//
// Correcting a guess at each row that contradicts it would read the input once per surprise. A survey finds all
// surprises together, since it takes from the first guess only how to cut the text into fields, and no type:
//
//  1. It keeps a few examples of each kind of value that the sample lacks, so its size does not grow with the input.
//  2. Guess treats these as if the sample had them. It reads nothing, so a query can try several guesses.
type Survey struct {
	first *Source // the guess from the sample alone
	whole bool    // the pass has reached the end of the input
	rows  int

	row      field    // its members are the fields of JSON or logfmt
	cells    []*field // the fields of CSV, by position
	fields   int      // how many there are of either
	examples []example
	place    place  // of the row at hand
	change   []byte // the change of Debezium at hand

	shortRows int // of CSV
	emptyRows bool
	totals    totalsFinder
}

// SurveyFiles reads about limit rows of a source's files. After an error the survey has the rows before it.
func (s *Source) SurveyFiles(ctx context.Context, limit int64) (*Survey, error) {
	v := s.newSurvey()
	text := v.first.asText()
	var err error
	v.whole, err = text.Read(ctx, "UTC", func(split connectors.Split, r *connectors.Read) bool {
		v.place.file = split.ID
		v.add(r.Batch)
		if s.CanHaveTotals() {
			v.totals.add(split.ID, r.Batch)
		}
		limit -= int64(r.Batch.Rows + len(r.Errors))
		return limit > 0
	})
	if v.whole {
		v.totals.endFile()
	}
	return v, err
}

// SurveyRecords surveys a topic. read passes values to add, and reports whether the topic has no others.
func (s *Source) SurveyRecords(read func(add func(value []byte)) (whole bool, err error)) (*Survey, error) {
	v := s.newSurvey()
	d, err := v.first.asText().decoder()
	if err != nil {
		return v, err
	}
	v.whole, err = read(func(value []byte) {
		rows, _ := unpack(d, value) // the query reports a bad envelope
		for row := range rows {
			if utf8.Valid(row) && d.Decode(row) == nil && d.Rows() == batchRows {
				v.add(d.Flush())
			}
		}
	})
	v.add(d.Flush())
	return v, err
}

// Guess returns the source that fits the sample and the survey. A column for which keep holds does not turn into text
// for a few values, whose rows then fail. keep can be nil.
func (v *Survey) Guess(keep func(*Column) bool) (*Source, error) {
	s, err := v.guessWith(v.examples)
	if err != nil || keep == nil {
		return s, err
	}
	fitting := slices.DeleteFunc(slices.Clone(v.examples), func(e example) bool { return v.spoils(e, s, keep) })
	if len(fitting) == len(v.examples) {
		return s, nil
	}
	return v.guessWith(fitting)
}

func (v *Survey) guessWith(examples []example) (*Source, error) {
	in := *v.first.sample
	in.survey, in.examples = v, examples
	s, err := guess(&in)
	if err != nil {
		return nil, err
	}
	s.Whole = v.whole
	v.totals.leaveOut(s)
	if v.emptyRows && in.thorough && s.LeavesOutEmptyRows() {
		s.filterEmptyRows()
	}
	return s, nil
}

// spoils reports whether an example is why s lacks a column that is to be kept, or has it as text.
func (v *Survey) spoils(e example, s *Source, keep func(*Column) bool) bool {
	if was := e.field.sampled; was != nil {
		now := s.column(was.Name())
		return now != nil && now.isTextual() && !s.Numerals(now) && keep(was) && v.first.isStray(was, e.value)
	}
	return slices.ContainsFunc(v.first.Columns, func(c *Column) bool { // its object has become json
		return len(c.Path) > 1 && c.Path[0] == e.field.path[0] && s.column(c.Name()) == nil && keep(c)
	})
}

func (s *Source) newSurvey() *Survey {
	if earlier := s.sample.survey; earlier != nil {
		s = earlier.first
	}
	v := &Survey{first: s, totals: s.newTotalsFinder(s.cells)}
	for _, c := range s.cells {
		v.cells = append(v.cells, v.newField(c.Path, c))
	}
	return v
}

// asText returns the source that gives the fields of CSV as text, and other rows whole in its first column.
func (s *Source) asText() *Source {
	text := &Source{Path: s.Path, Format: s.Format, encoding: s.encoding, options: maps.Clone(s.options)}
	switch s.Format {
	case "csv":
		text.watch.Verbatim = true
		for _, c := range s.cells {
			text.Columns = append(text.Columns, &Column{Path: c.Path, Type: anyText})
		}
		if len(s.cells) > len(s.Columns) { // another file can lack the empty ones
			text.options["missing_columns"] = "true"
		}
	case "json", "debezium":
		text.Format = "json"
		text.watch.Row = wholeRow
		text.Columns = []*Column{textColumn(wholeRow)}
		for _, c := range s.Columns {
			if s.InEnvelope(c) { // or the decoder leaves it out of the row
				text.Columns = append(text.Columns, &Column{Path: c.Path, Type: anyJSON})
			}
		}
	}
	return text
}

// add takes the rows of asText.
func (v *Survey) add(b *columnar.Batch) {
	cells := make([][]byte, 0, len(v.cells))
	for row := range b.Rows {
		if b.Pos != nil {
			v.place.line = fileline.Line(b.Pos.Offset[row])
		}
		if v.cells == nil {
			v.addRow(textAt(b.Cols[0], row))
			continue
		}
		cells = cells[:0]
		present := 0
		for _, column := range b.Cols {
			cells = append(cells, textAt(column, row))
			if column.IsValid(row) {
				present++
			}
		}
		v.addCells(cells, present)
	}
}

// addCells takes a row of CSV, which has only present of the fields.
func (v *Survey) addCells(cells [][]byte, present int) {
	switch {
	case !slices.ContainsFunc(cells, isFilled):
		v.emptyRows = true
		return
	case slices.EqualFunc(cells, v.first.header, func(cell []byte, name string) bool { return string(cell) == name }):
		return
	case present == 1 && len(cells) > 1 && v.shortRows == 0 && v.first.options["null_padding"] != "true": // a remark
		return
	case present < len(cells):
		v.shortRows++
	}
	v.rows++
	for i, cell := range cells {
		if len(cell) > 0 {
			v.addValue(v.cells[i], cell)
		}
	}
}

func isFilled(cell []byte) bool { return len(bytes.TrimSpace(cell)) > 0 }

// addRow takes a line or an object.
func (v *Survey) addRow(text []byte) {
	v.rows++
	switch {
	case v.first.Format == "json":
		v.addObject(&v.row, text)
	case v.first.Format == "debezium":
		v.change = text
		changed, _ := rowOf(string(text)) // the query reports a change without a row
		v.addObject(&v.row, []byte(changed))
	case v.first.logfmt:
		for key, value := range logfmtPairs(string(text)) {
			if f := v.member(&v.row, []byte(key)); f != nil {
				v.addValue(f, []byte(value))
			}
		}
	}
}

func (v *Survey) addObject(object *field, text []byte) {
	for name, value := range rawMembers(text) {
		f := v.member(object, name)
		if f == nil {
			continue
		}
		staysJSON := v.change != nil || len(f.path) == maxDepth || f.sampled != nil && len(f.sampled.Values) > 0
		if value[0] != '{' || staysJSON {
			v.addValue(f, value)
			continue
		}
		v.addValue(f, emptyObject)
		v.addObject(f, value)
	}
}

var emptyObject = []byte("{}")

// count tells a column how many rows have a value of its field. f is nil if none has.
func (v *Survey) count(c *Column, f *field) {
	if f != nil {
		c.surveyed = f.values
	}
	c.Type.Nullable = c.surveyed < v.rows
}
