package codec

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors/codec/internal/spelling"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// maxTitle is how many lines are searched for the header.
const maxTitle = 20

// maxHeaderBytes bounds a line that is searched for names. Each byte can be a field, which takes 24 bytes.
const maxHeaderBytes = 4 << 20

// TakesHeader reports whether a file begins with the names of the columns.
func (d *csvDecoder) TakesHeader() bool { return d.header }

// Head implements Framer. It finds the header and maps it to the schema. The header is the first
// line with all columns that is wider than the lines above it or follows a blank line. This skips
// titles but never data rows.
func (d *csvDecoder) Head(text []byte, whole bool) (n int, ok bool, err error) {
	if !d.header {
		return 0, true, nil
	}
	var best *csvHeader // the line that lacks fewest columns
	widest := 0         // the most fields of a line so far
	apart := false      // the line before is blank
	for line, comments := 0, 0; line < maxTitle+comments; line++ {
		row, size := d.headerRow(text[n:], whole)
		if size == 0 {
			if !whole {
				return 0, false, nil
			}
			break // the end of the file
		}
		n += size
		row = trimReturns(row)
		names := row
		if d.isComment(row) { // without names it counts as blank
			names, comments = bytes.Join(d.fieldsDirective(row), []byte{d.delimiter}), comments+1
		}
		if blank(names) {
			apart = true
			continue
		}
		if len(names) > maxHeaderBytes {
			return 0, false, fmt.Errorf("line %d has more than %d MiB, too many for the names of columns: check the format", line+1, maxHeaderBytes>>20)
		}
		found := d.readNames(names, line+1)
		if found.filled == 0 { // a spreadsheet's empty row
			apart = true
			continue
		}
		found.end = n
		switch {
		case best == nil || found.filled > widest && len(found.lacks) < len(best.lacks), apart && len(found.lacks) == 0:
			best = found
			best.text = append([]byte(nil), row...)
		case len(found.lacks) == 0 && best.below == 0:
			best.below = found.line
		}
		if len(best.lacks) == 0 || best.isHeader() {
			break
		}
		widest = max(widest, found.filled)
		apart = false
	}
	if best == nil {
		return 0, false, nil // nothing but blank lines
	}
	return best.end, true, d.take(best)
}

// headerRow returns the next header candidate, which can span lines if it has quotes.
func (d *csvDecoder) headerRow(text []byte, whole bool) (row []byte, n int) {
	line, n := firstLine(text, whole)
	if n == 0 || bytes.IndexByte(line, '"') < 0 || d.isComment(line) {
		return line, n
	}
	switch end, found := d.rowEnd(text, 0, whole); {
	case found == rowWhole:
		return trimEnd(text[:end]), min(end+1, len(text))
	case found == rowOpen && !whole:
		return nil, 0
	}
	return line, n
}

// csvHeader is a candidate for the header line.
type csvHeader struct {
	line      int // its number
	end       int // offset of the text after it
	text      []byte
	below     int // the number of a later line that has all columns, 0 if there is none
	delimiter byte
	names     []string // by field, so with an empty one for extra_field
	several   bool     // the line has more than one field
	filled    int      // names that are not empty
	spaced    bool     // a space follows every delimiter
	order     []int    // by field: the schema column, or skipped
	lacks     []int    // schema columns missing from it
	twice     string
}

// isHeader reports whether most fields name schema columns, which makes the line the header even if
// some columns are missing.
func (h *csvHeader) isHeader() bool {
	found := 0
	for i, column := range h.order {
		if column != skipped && h.names[i] != "" {
			found++
		}
	}
	return found > 1 && 2*found > h.filled
}

// readNames parses a candidate header with the delimiter that matches the most columns.
func (d *csvDecoder) readNames(row []byte, line int) *csvHeader {
	best := d.match(row, line, d.delimiter)
	for _, other := range []byte(";\t|,") {
		if len(best.lacks) > 0 && other != d.delimiter {
			if found := d.match(row, line, other); len(found.lacks) < len(best.lacks) {
				best = found
			}
		}
	}
	return best
}

// match finds the columns of the schema in a line of names.
func (d *csvDecoder) match(row []byte, line int, delimiter byte) *csvHeader {
	h := &csvHeader{line: line, delimiter: delimiter, spaced: delimiter != ' '}
	reader := csvDecoder{csvOptions: d.csvOptions}
	reader.delimiter = delimiter
	for p := 0; p <= len(row); {
		name, _, next, err := reader.field(row, p)
		if err != nil { // malformed: treat the line as one name
			h.names = []string{string(row)}
			break
		}
		h.names = append(h.names, strings.Trim(string(name), " \t\u00a0\ufeff"))
		if p = next; p < len(row) && row[p] != ' ' {
			h.spaced = false
		}
	}
	h.several = len(h.names) > 1
	h.names = withExtra(d.extra, h.names, "")
	h.order = slices.Repeat([]int{skipped}, len(h.names))
	for i, column := range d.Schema.Columns {
		if at := h.find(column.Name, d.Schema); at >= 0 {
			h.order[at] = i
		} else {
			h.lacks = append(h.lacks, i)
		}
	}
	for _, name := range h.names {
		if name != "" {
			h.filled++
		}
	}
	return h
}

// find returns the index of a column's field, or -1. It prefers the first exact match, then a match
// ignoring case, then one on letters and digits only. An inexact match must be unambiguous and must
// not be another column's name.
func (h *csvHeader) find(column string, schema *columnar.Schema) int {
	if at := slices.Index(h.names, column); at >= 0 {
		return at
	}
	for _, same := range []func(a, b string) bool{strings.EqualFold, spelling.Same} {
		found := -1
		for i, name := range h.names {
			if !same(name, strings.TrimSpace(column)) || schema.Index(name) >= 0 {
				continue
			}
			if found >= 0 && h.names[found] != name {
				h.twice = fmt.Sprintf("line %d has %s and %s, which both could be the column %s: write it as one of them in the schema", h.line, h.names[found], name, column)
				return -1
			}
			if found < 0 {
				found = i
			}
		}
		if found >= 0 {
			return found
		}
	}
	if at := h.findRepeated(column); at >= 0 {
		return at
	}
	return h.findUnnamed(column)
}

// findUnnamed returns the index of the third field for column3, if that has no name, and otherwise -1.
// If another field is called column3, the name is column3_.
func (h *csvHeader) findUnnamed(column string) int {
	n, _ := strconv.Atoi(strings.Trim(column, "column_")) // another name gives 0
	if n < 1 || n > len(h.names) || h.names[n-1] != "" || column != h.free(positionalName(n-1)) {
		return -1
	}
	return n - 1
}

// free extends a generated name until no field has it.
func (h *csvHeader) free(name string) string {
	for slices.Contains(h.names, name) {
		name += "_"
	}
	return name
}

func positionalName(field int) string { return fmt.Sprint("column", field+1) }

// findRepeated returns the index of the second field named a for a_1, of the third for a_2, and so on, or -1.
func (h *csvHeader) findRepeated(column string) int {
	numbered := strings.TrimRight(column, "_")
	base, earlier := column[:max(strings.LastIndexByte(numbered, '_'), 0)], 0
	for i, name := range h.names {
		if name == "" || name != base {
			continue
		}
		if earlier > 0 && numbered == fmt.Sprint(base, "_", earlier) && column == h.free(numbered) {
			return i
		}
		earlier++
	}
	return -1
}

// take adopts h as the header, unless it lacks required columns.
func (d *csvDecoder) take(h *csvHeader) error {
	if h.delimiter != d.delimiter && d.fixed {
		return fmt.Errorf("the column names in line %d are separated by %q, not by %q: set delimiter: %q", h.line, h.delimiter, d.delimiter, string(h.delimiter))
	}
	if h.twice != "" {
		return errors.New(h.twice)
	}
	for _, i := range h.lacks {
		if !d.lacks || h.below > 0 || !d.Schema.Columns[i].Type.Nullable {
			return d.lacksColumn(h, d.Schema.Columns[i])
		}
	}
	d.delimiter, d.spaced = h.delimiter, h.spaced && h.several
	d.names = nil
	if h.several {
		d.names = h.text
	}
	d.setOrder(h.order, h.lacks)
	d.unnamed = d.unnamedFields(h)
	return nil
}

// lacksColumn returns the error for a column missing from the header.
func (d *csvDecoder) lacksColumn(h *csvHeader, c columnar.Column) error {
	text := fmt.Sprintf("no column %s in the column names (line %d), which are %s", c.Name, h.line, clipped(strings.Join(h.names, ", "), 300))
	near := spec.Nearest(c.Name, h.names)
	if near == "" { // try substrings: total matches net_total
		for _, name := range h.names {
			if strings.Contains(strings.ToLower(name), strings.ToLower(c.Name)) {
				near = name
			}
		}
	}
	switch {
	case h.below > 0:
		text += fmt.Sprintf("; if the names are those in line %d, delete the lines above it", h.below)
	case near != "":
		text += "; is it " + near + "? If so, use that name in the schema"
	case len(h.lacks) == len(d.Schema.Columns):
		text += "; if the file begins with a row, set header: false"
	case c.Type.Nullable:
		text += "; if files can lack it, set missing_columns: true"
	}
	return errors.New(text)
}

// clipped truncates text to most bytes for a message.
func clipped(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}
