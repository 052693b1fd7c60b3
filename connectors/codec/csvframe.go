package codec

import "bytes"

// csvSyntax is how a row is told apart into fields. Finding rows and reading them
// share it, so that they agree on every quote: one opens a field only where the
// field begins, and any other is text like the rest.
type csvSyntax struct {
	delimiter byte
	quotes    bool // fields can stand in quotes
	spaced    bool // spaces behind a delimiter belong to it
}

// opens returns the index of the text in quotes if the field at p is quoted, and 0
// otherwise. Spaces may stand before the quote.
func (s csvSyntax) opens(text []byte, p int) int {
	if !s.quotes {
		return 0
	}
	if p = s.skipSpaces(text, p); p < len(text) && text[p] == '"' {
		return p + 1
	}
	return 0
}

func (s csvSyntax) skipSpaces(text []byte, p int) int {
	for p < len(text) && text[p] == ' ' && s.delimiter != ' ' {
		p++
	}
	return p
}

// closes returns the index of the quote that closes the field whose text begins at
// p, -1 if it is not there. A quote within the field is doubled.
func closes(text []byte, p int) int {
	for {
		n := bytes.IndexByte(text[p:], '"')
		if n < 0 {
			return -1
		}
		if p += n; p+1 >= len(text) || text[p+1] != '"' {
			return p
		}
		p += 2
	}
}

// Line implements Framer.
func (d *csvDecoder) Line(line []byte) (row []byte) {
	if line = trimEnd(line); d.noRow(line) {
		return nil
	}
	return line
}

// Next implements Framer.
func (d *csvDecoder) Next(text []byte, maxRow int, whole bool) (row []byte, n int) {
	line, n := firstLine(text, whole)
	if n == 0 || d.noRow(line) {
		return nil, n
	}
	end, found := d.rowEnd(text, len(d.order), whole)
	switch {
	case found == rowWhole:
		return trimEnd(text[:end]), min(end+1, len(text))
	case found == rowOpen && !whole && len(text) <= maxRow:
		return nil, 0
	}
	return line, n
}

// repeatsHeader says whether a line is that of the column names once more: files that were
// joined by cat have one each, maybe behind a byte order mark.
func (d *csvDecoder) repeatsHeader(line []byte) bool {
	const mark = "\ufeff"
	extra := len(line) - len(d.names)
	return (extra == 0 || extra == len(mark)) && len(d.names) > 0 &&
		bytes.HasSuffix(line, d.names) && (extra == 0 || string(line[:extra]) == mark)
}

// noRow says whether a line is no row: it repeats the column names, or it has no value.
// That is a blank line, except in a file of one column that can be null, or a
// spreadsheet's empty row, ",,,", except where all its fields can be empty.
func (d *csvDecoder) noRow(line []byte) bool {
	if d.repeatsHeader(line) {
		return true
	}
	delimiters := 0
	for _, c := range line {
		switch c {
		case d.delimiter:
			delimiters++
		case ' ', '\t', '\r':
		default:
			return false
		}
	}
	return !d.emptyRow || delimiters == 0 && len(d.order) > 1
}

// Skip implements Framer.
func (d *csvDecoder) Skip() func([]byte) (int, bool) { return skipLine }

// rowFound is what stands at the beginning of a text.
type rowFound uint8

const (
	rowWhole  rowFound = iota
	rowOpen            // the text ends within a row
	rowBroken          // no row: text behind a closing quote, or the wrong number of fields
)

// rowEnd finds the line end behind the row that begins text, which may have others
// within quotes. A row of several lines must have the given number of fields, unless
// that is 0: otherwise it was a stray quote that joined them.
func (s csvSyntax) rowEnd(text []byte, fields int, whole bool) (end int, found rowFound) {
	lineEnd, lines := -1, 1
	for p, n := 0, 1; ; n++ {
		if open := s.opens(text, p); open > 0 {
			closing := closes(text, open)
			if closing < 0 || closing+1 == len(text) && !whole {
				return 0, rowOpen
			}
			lines += bytes.Count(text[open:closing], []byte{'\n'})
			p = s.skipSpaces(text, closing+1)
			if p < len(text) && text[p] != s.delimiter && text[p] != '\n' && text[p] != '\r' {
				return 0, rowBroken
			}
		}
		if lineEnd < p {
			if lineEnd = bytes.IndexByte(text[p:], '\n'); lineEnd >= 0 {
				lineEnd += p
			} else if lineEnd = len(text); !whole {
				return 0, rowOpen
			}
		}
		next := bytes.IndexByte(text[p:lineEnd], s.delimiter)
		if next < 0 {
			if lines > 1 && fields > 0 && n != fields {
				return 0, rowBroken
			}
			return lineEnd, rowWhole
		}
		p += next + 1
	}
}
