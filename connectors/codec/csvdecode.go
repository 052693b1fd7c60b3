package codec

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/operators/columnar"
)

// csvDecoder reads rows of separated values. It is also the Framer of its files.
type csvDecoder struct {
	columns
	csvOptions
	names    []byte         // the header line, if it has more than one name
	order    []int          // by field: the schema column, or skipped
	absent   []int          // columns that the file lacks: null in every row
	emptyRow bool           // all fields of a row can be empty
	unseen   []notation.Set // watched, by schema column
	labels   []bool         // totals, by field; nil if none is watched
	unnamed  []bool         // by field: it has neither name nor column, and is watched for a value
	scratch  []byte
}

func newCSVDecoder(schema *columnar.Schema, want []string, o csvOptions) *csvDecoder {
	d := &csvDecoder{columns: *newColumns(schema, want), csvOptions: o}
	order := make([]int, len(schema.Columns))
	for i := range order {
		order[i] = i
		d.unseen = append(d.unseen, o.watch.Unseen[schema.Columns[i].Name])
	}
	d.setOrder(withExtra(d.extra, order, skipped), nil)
	return d
}

// withExtra adds the field of the option extra_field to those that have names.
func withExtra[T any](extra string, fields []T, field T) []T {
	switch extra {
	case firstField:
		return slices.Insert(fields, 0, field)
	case lastField:
		return append(fields, field)
	}
	return fields
}

// setOrder sets the mapping from fields to columns.
func (d *csvDecoder) setOrder(order, absent []int) {
	d.order, d.absent = order, absent
	d.labels = d.labelFields()
	d.emptyRow = len(order) > 1 || len(order) == 1 && order[0] != skipped // folders can give all columns
	for _, i := range order {
		if i != skipped {
			t := d.Schema.Columns[i].Type
			d.emptyRow = d.emptyRow && (t.Nullable || t.Kind == columnar.String && len(order) > 1)
		}
	}
}

// Decode implements Decoder.
func (d *csvDecoder) Decode(value []byte) error {
	d.Begin()
	if err := d.row(trimReturns(trimEnd(value))); err != nil {
		d.Rollback()
		return err
	}
	d.N++
	return nil
}

// Warning implements Warner.
func (d *csvDecoder) Warning() string { return d.values.times.numbers.Warning }

func (d *csvDecoder) row(line []byte) (err error) {
	if d.isComment(line) {
		return d.commentError(line)
	}
	if d.watch.Verbatim {
		return d.verbatimRow(line)
	}
	if len(line) > 0 && (line[0] == d.delimiter || line[0] <= '"') && d.isWatchedEmptyRow(line) {
		return notation.ErrEmptyRow
	}
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	n, delimiters := 0, ones*uint64(d.delimiter)
	var onlyUnseen error // it yields to a fault later in the row
	for p := 0; p <= len(line); n++ {
		var text []byte
		var isQuoted bool
		next := 0
		if p+16 <= len(line) && line[p] > '"' { // most fields are unquoted, and too short to be worth a call
			a, b := uncheckedWord(line, p)^delimiters, uncheckedWord(line, p+8)^delimiters
			if hit := (a - ones) &^ a & tops; hit != 0 {
				next = p + 1 + bits.TrailingZeros64(hit)/8
			} else if hit := (b - ones) &^ b & tops; hit != 0 {
				next = p + 9 + bits.TrailingZeros64(hit)/8
			}
		}
		if next > 0 {
			text = line[p : next-1]
		} else if text, isQuoted, next, err = d.field(line, p); err != nil {
			return d.badValue(n, text, err)
		}
		if n < len(d.labels) && mayBeLabel(text) && d.labels[n] && d.isLabel(text) {
			return notation.ErrTotal
		}
		if n < len(d.order) && d.order[n] != skipped && d.Cols[d.order[n]] != nil {
			if len(text) > 1 && text[0] == '0' && d.losesZero(d.order[n], text) {
				return d.badValue(n, text, fmt.Errorf("%s would lose its leading zero as a number", quoted(text)))
			}
			err := d.values.append(d.Cols[d.order[n]], text, isQuoted)
			if unseen := d.unseen[d.order[n]]; unseen != 0 && unseen.Has(notation.Of(text)) && !slices.Contains(d.values.nulls, string(text)) {
				onlyUnseen = cmp.Or(onlyUnseen, d.badValue(n, text, unseenError(text)))
			}
			if err != nil && d.watch.Unused[d.fieldName(n)] {
				err = d.values.append(d.Cols[d.order[n]], bytes.ToValidUTF8(text, []byte("?")), isQuoted)
			}
			if err != nil && d.isMissingNumber(d.order[n], text) {
				err = appendNull(d.Cols[d.order[n]], text)
			}
			if err != nil {
				return d.badValue(n, text, err)
			}
		} else if n < len(d.unnamed) && d.unnamed[n] && !blank(text) {
			onlyUnseen = &diagnosis.BadValue{Column: positionalName(n), Text: string(text), Cause: unseenError(text)}
		}
		p = next
	}
	for ; n < len(d.order) && d.pads; n++ {
		if i := d.order[n]; i != skipped && d.Cols[i] != nil {
			if err := d.values.append(d.Cols[i], nil, false); err != nil {
				return d.badValue(n, nil, err)
			}
		}
	}
	if n == len(d.order)+1 && d.extra == "" {
		return fmt.Errorf("the row has %d fields, not %d; if every row has one more than there are names, set extra_field", n, len(d.order))
	}
	if n != len(d.order) {
		return diagnosis.FieldCount{Has: n, Needs: len(d.order)}
	}
	for _, i := range d.absent {
		if d.Cols[i] != nil {
			d.Cols[i].AppendNull()
		}
	}
	return onlyUnseen
}

// fieldName returns a field's column name, or else its number, for messages.
func (d *csvDecoder) fieldName(n int) string {
	if n < len(d.order) && d.order[n] != skipped {
		return d.Schema.Columns[d.order[n]].Name
	}
	return fmt.Sprint(n + 1)
}

func (d *csvDecoder) badValue(field int, text []byte, cause error) error {
	return &diagnosis.BadValue{Column: d.fieldName(field), Text: string(text), Cause: cause}
}

var (
	errOpenQuote = &diagnosis.Advised{Kind: diagnosis.StrayQuote, Cause: errors.New("the field's opening quote is never closed"),
		Advice: "double it if it is text, or set quotes: false"}
	errAfter = &diagnosis.Advised{Kind: diagnosis.StrayQuote, Cause: errors.New("text after the closing quote"),
		Advice: "double the quotes within the field, or set quotes: false if quotes are text"}
)

// field reads the field at p. next is the start of the following field, or past the end of the line
// if there is none. text is valid until the next call.
func (d *csvDecoder) field(line []byte, p int) (text []byte, isQuoted bool, next int, err error) {
	open := 0
	if p < len(line) && line[p] <= '"' { // a quote or a space
		open = d.opens(line, p)
	}
	if open == 0 {
		end := bytes.IndexByte(line[p:], d.delimiter)
		if end < 0 {
			end = len(line) - p
		}
		from := p
		if d.spaced && p > 0 {
			from = min(d.skipSpaces(line, p), p+end)
		}
		return line[from : p+end], false, p + end + 1, nil
	}
	closing := closes(line, open)
	if closing < 0 {
		return nil, true, 0, errOpenQuote
	}
	next = d.skipSpaces(line, closing+1)
	if next < len(line) && line[next] != d.delimiter {
		return nil, true, 0, errAfter
	}
	return d.unquote(line[open:closing]), true, next + 1, nil
}

// unquote collapses doubled quotes.
func (d *csvDecoder) unquote(text []byte) []byte {
	n := bytes.IndexByte(text, '"')
	if n < 0 {
		return text
	}
	d.scratch = d.scratch[:0]
	for ; n >= 0; n = bytes.IndexByte(text, '"') {
		d.scratch = append(d.scratch, text[:n+1]...)
		text = text[n+2:]
	}
	d.scratch = append(d.scratch, text...)
	return d.scratch
}

// count formats n with a singular or plural noun.
func count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
