package infer

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/operators/columnar"
)

// readCSV sets the columns, with literal types.
func (s *Source) readCSV(in *sample, d dialect) error {
	s.Format = "csv"
	if strings.Join(d.first, "") == "" {
		return errors.New("it is empty")
	}
	if d.delimiter != ',' {
		s.options["delimiter"] = string(d.delimiter)
	}
	if d.w3c {
		s.options["comment"], s.options["nulls"] = "#", "-"
	}
	if d.extra != "" {
		s.options["extra_field"] = d.extra
	}
	if d.doubt && !s.given("extra_field") {
		other := map[string]string{"first": "last", "last": "first"}[d.extra]
		s.note(Finding{remedy: otherEnd, value: other}, "the rows have one more field than there are names; the %s is taken to have none", d.extra)
	}
	s.obey()
	s.nameColumns(d)
	if err := s.readCells(in, d); err != nil {
		return err
	}
	s.Columns = nil
	for i, c := range s.cells { // a delimiter at the end of each line makes no column
		switch {
		case !d.header || s.header[i] != "" || s.Topic != "":
		case strings.TrimSpace(strings.Join(c.Values, "")) == "":
			continue
		case s.skipsField(i):
			s.note(Finding{remedy: readSkipped, value: c.Name()}, "extra_field skips field %d", i+1)
			continue
		}
		s.Columns = append(s.Columns, c)
	}
	return nil
}

// skipsField reports whether the query's own extra_field asks to skip a field.
func (s *Source) skipsField(i int) bool {
	extra := s.sample.hints.Options["extra_field"]
	return extra == "first" && i == 0 || extra == "last" && i == len(s.header)-1
}

// HasHeader reports whether a line of CSV names the columns.
func (s *Source) HasHeader() bool { return filled(s.header) > 0 }

// HasEmptyField reports whether a field of CSV is no column only because it has had neither a name nor a value.
func (s *Source) HasEmptyField() bool {
	return len(s.cells) > len(s.Columns) && !s.given("extra_field")
}

// nameColumns declares a nullable text column for each field, under the name by which the decoder finds it.
func (s *Source) nameColumns(d dialect) {
	names := slices.Clone(d.first)
	switch extra := s.options["extra_field"]; {
	case !d.header:
		clear(names)
	case s.Topic != "": // its records have no header, so the decoder goes by position
	case extra == "first":
		names = slices.Insert(names, 0, "")
	case extra == "last":
		names = append(names, "")
	}
	if s.Cut = len(names) > maxCells; s.Cut {
		s.note(Finding{}, "only the first %d of %d columns are read", maxCells, len(names))
	}
	for i, written := range names[:min(len(names), maxCells)] {
		name := written
		earlier := count(names[:i], func(other string) bool { return other == written })
		if written == "" {
			name = fmt.Sprint("column", i+1)
		} else if earlier > 0 {
			name = fmt.Sprint(written, "_", earlier)
		}
		for name != written && slices.Contains(names, name) {
			name += "_"
		}
		if written != "" && earlier > 0 {
			s.note(Finding{}, "the name %s repeats, so field %d is %s", written, i+1, name)
		}
		s.cells = append(s.cells, &Column{Path: []string{name}, Type: anyText})
	}
	s.Columns, s.header = s.cells, names
	if !d.header && s.Topic == "" {
		s.options["header"] = "false"
	}
}

// readCells adds the sample's values to the columns. It sets null_padding if rows end early.
func (s *Source) readCells(in *sample, d dialect) error {
	if d.padded && !s.given("null_padding") {
		s.options["null_padding"] = "true"
		s.note(Finding{remedy: noPadding}, "some rows end early, so their last fields are null")
	}
	decoder, err := s.decoder()
	if err != nil {
		return err
	}
	short := 0
	err = in.eachRow(decoder, func(row []byte) {
		if IsShortRow(decoder.Decode(row)) { // the check reports other rows that do not fit
			short++
		}
	})
	if err != nil {
		return err
	}
	if in.survey != nil {
		short = max(short, in.survey.shortRows)
	}
	if !d.padded && (short > 1 || short == 1 && s.query) {
		d.padded = true
		return s.readCells(in, d)
	}
	s.addCells(decoder.Flush())
	if v := in.survey; v != nil && len(v.cells) == len(s.cells) {
		for _, e := range in.examples {
			s.cells[slices.Index(v.cells, e.field)].addText(e.value)
		}
		for i, c := range s.cells {
			v.count(c, v.cells[i])
		}
	}
	return nil
}

// IsShortRow reports whether a row has failed for lack of its last fields. A line without a delimiter is more likely a remark.
func IsShortRow(cause error) bool {
	fields, ok := errors.AsType[diagnosis.FieldCount](cause)
	return ok && 1 < fields.Has && fields.Has < fields.Needs
}

// addCells adds a batch of text to the columns, except empty rows and a header sent as a record.
func (s *Source) addCells(b *columnar.Batch) {
	rows := 0
	cells := make([]string, len(s.Columns))
	for row := range b.Rows {
		for i := range cells {
			cells[i] = b.Cols[i].(*array.String).Value(row)
		}
		if strings.TrimSpace(strings.Join(cells, "")) == "" || slices.Equal(cells, s.header) {
			continue
		}
		rows++
		for i, cell := range cells {
			s.Columns[i].addText(cell)
		}
	}
	for _, c := range s.Columns {
		c.Type.Nullable = len(c.Values) < rows
	}
}

// addText adds a value of CSV or logfmt, unless it is empty.
func (c *Column) addText(value string) {
	if value != "" {
		c.add(value, literalKind(value), columnar.String)
		c.seen |= notation.Of([]byte(value))
	}
}

// noteHeader names a doubt about the first line. In a queried topic it keeps the record of names from counting as a row.
func (s *Source) noteHeader(d dialect) {
	typed := slices.IndexFunc(s.Columns, func(c *Column) bool { return c.Type.Kind != columnar.String })
	switch record := d.header && s.query && s.Topic != ""; {
	case record && typed >= 0:
		s.leaveOutMisfit(s.Columns[typed], s.header[typed])
		s.note(Finding{}, "the record with the names of the columns is left out")
	case record:
		s.note(Finding{}, "the first record gives the names of the columns, and also counts as a row, since all are text")
	case s.given("header"):
	case !d.header:
		s.note(Finding{remedy: takeHeader}, "found no line of column names")
	case s.Topic != "":
	case typed < 0:
		s.note(Finding{remedy: takeNoHeader}, "all columns are text, so the line taken for their names could be a row")
	case slices.ContainsFunc(d.first, valueLike.MatchString):
		s.note(Finding{remedy: takeNoHeader}, "some names of columns look like values, so their line could be a row")
	}
}
