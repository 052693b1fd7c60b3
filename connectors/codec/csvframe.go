package codec

import (
	"bytes"

	"github.com/millrace/millrace/internal/text/bom"
)

// csvSyntax defines how a row splits into fields. Framing and decoding share it so that they agree
// on quotes: a quote opens a field only at its start, and is literal text elsewhere.
type csvSyntax struct {
	delimiter byte
	quotes    bool // fields can be quoted
	spaced    bool // spaces after a delimiter are ignored
	pads      bool // a row can lack its last fields
}

// opens returns the index after the opening quote of the field at p, or 0 if it is unquoted. Spaces
// can precede the quote.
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

// closes returns the index of the closing quote of the field whose text starts at p, or -1. It
// skips doubled quotes.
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
	if line = trimReturns(trimEnd(line)); d.noRow(line) {
		return nil
	}
	return line
}

// Next implements Framer.
func (d *csvDecoder) Next(text []byte, maxRow int, whole bool) (row []byte, n int) {
	line, n := firstLine(text, whole)
	if n == 0 || d.noRow(trimReturns(line)) {
		return nil, n
	}
	if d.isComment(line) { // it names other columns, which Decode reports
		return line, n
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

// trimReturns removes the carriage returns at the end of a row. A program that writes CR LF in text
// mode on Windows ends its lines with CR CR LF.
func trimReturns(row []byte) []byte {
	for len(row) > 0 && row[len(row)-1] == '\r' {
		row = row[:len(row)-1]
	}
	return row
}

// repeatsHeader reports whether line repeats the header, possibly after a byte order mark, as
// happens in concatenated files.
func (d *csvDecoder) repeatsHeader(line []byte) bool {
	return len(d.names) > 0 && (bytes.Equal(line, d.names) || bytes.Equal(bom.Trim(line), d.names))
}

// noRow reports whether to skip a line: a repeated header, a comment, a blank line (unless the only column is
// nullable), or a spreadsheet's empty row ",,," (unless every field can be empty).
func (d *csvDecoder) noRow(line []byte) bool {
	if d.repeatsHeader(line) {
		return true
	}
	if d.isComment(line) {
		return d.fieldsDirective(line) == nil || !d.header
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

// rowFound is the outcome of searching for the end of a row.
type rowFound uint8

const (
	rowWhole  rowFound = iota
	rowOpen            // the text ends within a row
	rowBroken          // text after a closing quote, or the wrong number of fields
)

// rowEnd finds the newline that ends the first row of text, skipping quoted newlines. Unless fields
// is 0, a multi-line row must have that many fields, or a stray quote has joined its lines.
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
			} else if whole {
				lineEnd = len(text)
			} else {
				return 0, rowOpen
			}
		}
		next := bytes.IndexByte(text[p:lineEnd], s.delimiter)
		if next < 0 {
			if lines > 1 && fields > 0 && (n > fields || n < fields && !s.pads) {
				return 0, rowBroken
			}
			return lineEnd, rowWhole
		}
		if lines > 1 && fields > 0 && n >= fields { // at once, or each of many such lines would be read to the end of all
			return 0, rowBroken
		}
		p += next + 1
	}
}
