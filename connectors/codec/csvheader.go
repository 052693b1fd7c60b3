package codec

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// maxTitle is how many lines at most can stand above the column names.
const maxTitle = 20

// Head implements Framer: it finds the line of column names and learns where the
// columns of the schema are. That is the first line that has them all, if it has more
// fields than those above it or a blank line sets it off: so a title is passed over and
// a row never is.
func (d *csvDecoder) Head(text []byte, whole bool) (n int, ok bool, err error) {
	if !d.header {
		return 0, true, nil
	}
	var best *csvHeader // the line that lacks fewest columns
	widest := 0         // the most fields of a line so far
	apart := false      // the line before is blank
	for line := range maxTitle {
		row, size := d.headerRow(text[n:], whole)
		if size == 0 {
			if !whole {
				return 0, false, nil
			}
			break // the end of the file
		}
		n += size
		if blank(row) {
			apart = true
			continue
		}
		found := d.readNames(row, line+1)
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

// headerRow is the next line of the head, with the others that quotes join to it.
func (d *csvDecoder) headerRow(text []byte, whole bool) (row []byte, n int) {
	line, n := firstLine(text, whole)
	if n == 0 || bytes.IndexByte(line, '"') < 0 {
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

// csvHeader is a line that may hold the column names.
type csvHeader struct {
	line      int // its number
	end       int // where the text behind it begins
	text      []byte
	below     int // the number of a later line that has all columns, 0 if there is none
	delimiter byte
	names     []string
	filled    int   // names that are not empty
	spaced    bool  // a space follows every delimiter
	order     []int // by field: the schema column, or skipped
	lacks     []int // columns of the schema that are not there
	twice     string
}

// isHeader says whether most fields of a line are columns of the schema, so that it holds
// the column names even if it lacks others.
func (h *csvHeader) isHeader() bool {
	found := 0
	for _, column := range h.order {
		if column != skipped {
			found++
		}
	}
	return found > 1 && 2*found > h.filled
}

// readNames reads a line with the delimiter, or with the one that separates its
// names if the pipeline does not say.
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
		if err != nil { // not a line of names: all of it is one
			h.names = []string{string(row)}
			break
		}
		h.names = append(h.names, strings.Trim(string(name), " \t\u00a0\ufeff"))
		if p = next; p < len(row) && row[p] != ' ' {
			h.spaced = false
		}
	}
	h.order = slices.Repeat([]int{skipped}, len(h.names))
	for i, column := range d.schema.Columns {
		if at := h.find(column.Name, d.schema); at >= 0 {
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

// find returns the field with a column's name: the first that is written like it, or
// else the only one with the same letters and digits that is no other column. Of
// several such ones it is the one that differs in case alone. It returns -1 if there
// is none.
func (h *csvHeader) find(column string, schema *columnar.Schema) int {
	if at := slices.Index(h.names, column); at >= 0 {
		return at
	}
	for _, same := range []func(a, b string) bool{strings.EqualFold, sameLetters} {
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
	return -1
}

// sameLetters says whether two names differ in nothing but case, spaces and marks, such
// as order_id, orderId and Order ID.
func sameLetters(a, b string) bool {
	a, b = letters(a), letters(b)
	return a != "" && strings.EqualFold(a, b)
}

func letters(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsMark(r) || unicode.IsDigit(r) {
			return r
		}
		return -1
	}, name)
}

// take takes a line as the column names, unless it lacks columns that must be there.
func (d *csvDecoder) take(h *csvHeader) error {
	if h.delimiter != d.delimiter && d.fixed {
		return fmt.Errorf("the column names in line %d are separated by %q, not by %q: set delimiter: %q", h.line, h.delimiter, d.delimiter, string(h.delimiter))
	}
	if h.twice != "" {
		return errors.New(h.twice)
	}
	for _, i := range h.lacks {
		if !d.lacks || h.below > 0 || !d.schema.Columns[i].Type.Nullable {
			return d.lacksColumn(h, d.schema.Columns[i])
		}
	}
	d.delimiter, d.spaced = h.delimiter, h.spaced && len(h.names) > 1
	if d.names = nil; len(h.names) > 1 {
		d.names = h.text
	}
	d.setOrder(h.order, h.lacks)
	return nil
}

// lacksColumn is the error of a file without a column.
func (d *csvDecoder) lacksColumn(h *csvHeader, c columnar.Column) error {
	text := fmt.Sprintf("no column %s in the column names (line %d), which are %s", c.Name, h.line, clipped(strings.Join(h.names, ", "), 300))
	near := spec.Nearest(c.Name, h.names)
	if near == "" { // total: net_total
		for _, name := range h.names {
			if strings.Contains(strings.ToLower(name), strings.ToLower(c.Name)) {
				near = name
			}
		}
	}
	switch {
	case h.below > 0:
		text += fmt.Sprintf("; if the names are those in line %d, delete what stands above it", h.below)
	case near != "":
		text += "; is it " + near + "? Then write it so in the schema"
	case len(h.lacks) == len(d.schema.Columns):
		text += "; if the file begins with a row, set header: false"
	case c.Type.Nullable:
		text += "; if files can lack it, set missing_columns: true"
	}
	return errors.New(text)
}

// clipped is a text for a message, cut if it is longer than most.
func clipped(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}
