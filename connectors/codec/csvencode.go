package codec

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/operators/columnar"
)

// The values of the option formulas.
const (
	escapeFormulas = "escape"
	keepFormulas   = "keep"
)

// csvEncoder writes rows of separated values.
type csvEncoder struct {
	delimiter byte
	escape    bool         // put an apostrophe before text that a spreadsheet would evaluate
	undecided bool         // the option formulas is not set, and no such text has been written
	advice    string       // what the warning says after the fact
	warn      func(string) // may be nil
	names     []string
	cols      []valueWriter
	header    []byte
	scratch   []byte
}

func newCSVEncoder(schema *columnar.Schema, o csvOptions) *csvEncoder {
	e := &csvEncoder{delimiter: o.delimiter, escape: o.formulas == escapeFormulas, undecided: o.formulas == ""}
	e.advice = "set format: {csv: {formulas: escape}} to keep it text there, or formulas: keep to write it as it is"
	if o.formulas == diagnosis.NoteFormulas {
		e.undecided, e.advice = true, "it is written as it is"
	}
	for i, c := range schema.Columns {
		e.names = append(e.names, c.Name)
		e.cols = append(e.cols, newValueWriter(c.Type))
		if !o.header {
			continue
		}
		if i > 0 {
			e.header = append(e.header, o.delimiter)
		}
		e.header = e.text(e.header, []byte(c.Name), i)
	}
	return e
}

func (e *csvEncoder) onWarning(warn func(string)) {
	e.warn = warn
	for i, name := range e.names {
		if e.header != nil && e.undecided && isFormula([]byte(name)) {
			e.noteFormula(i)
		}
	}
}

// QuoteNonFinite writes NaN and the infinities by name. It is for the answer to a query, which has no error rows.
func (e *csvEncoder) QuoteNonFinite() {
	for i := range e.cols {
		e.cols[i].quoteNonFinite()
	}
}

// Header implements Encoder.
func (e *csvEncoder) Header() []byte { return e.header }

// Encode implements Encoder.
func (e *csvEncoder) Encode(dst []byte, b *columnar.Batch, row int32) ([]byte, error) {
	begin := len(dst)
	for i := range e.cols {
		w := &e.cols[i]
		w.bind(b.Cols[i])
		if i > 0 {
			dst = append(dst, e.delimiter)
		}
		if w.null(int(row)) {
			continue
		}
		var err error
		if dst, err = e.value(dst, i, int(row)); err != nil {
			return dst[:begin], fmt.Errorf("column %s: %w", e.names[i], err)
		}
	}
	if len(e.cols) > 1 && e.header != nil && bytes.Equal(dst[begin:], e.header) && e.header[0] != '"' { // a reader would skip it as a repeated header
		first := bytes.IndexByte(e.header, e.delimiter)
		dst = append(appendQuoted(append(dst[:begin], '"'), e.header[:first]), e.header[first:]...)
	}
	return dst, nil
}

func (e *csvEncoder) value(dst []byte, column, row int) ([]byte, error) {
	w := &e.cols[column]
	switch w.typ.Kind {
	case columnar.Int64:
		return appendInt(dst, w.i64[row]), nil
	case columnar.Float64:
		text, err := appendFloat(dst, w.f64[row])
		if err != nil && w.quotesNonFinite {
			return append(dst, nonFiniteName(w.f64[row])...), nil
		}
		return text, err
	case columnar.Decimal:
		return appendUnits(dst, w.i64[row], w.typ.Scale), nil
	case columnar.Bool:
		return strconv.AppendBool(dst, w.bools.Value(row)), nil
	case columnar.Timestamp:
		return w.time.append(dst, w.i64[row])
	case columnar.Date:
		return columnar.AppendDate(dst, w.i64[row]), nil
	case columnar.Bytes:
		e.scratch = base64.StdEncoding.AppendEncode(e.scratch[:0], w.bytes(row)) // it can begin with +
		return e.text(dst, e.scratch, column), nil
	case columnar.List:
		var err error
		if e.scratch, err = w.list.json(e.scratch[:0], row); err != nil {
			return dst, err
		}
		return e.text(dst, e.scratch, column), nil
	}
	return e.text(dst, w.bytes(row), column), nil
}

// text appends s, quoted if necessary. An empty string is quoted to distinguish it from null.
func (e *csvEncoder) text(dst, s []byte, column int) []byte {
	formula := (e.escape || e.undecided) && isFormula(s)
	if formula && e.escape {
		return appendQuoted(append(dst, '"', '\''), s)
	}
	if formula {
		e.noteFormula(column)
	}
	if len(s) > 0 && bytes.IndexByte(s, e.delimiter) < 0 && !bytes.ContainsAny(s, "\"\r\n") && s[0] != ' ' && s[len(s)-1] != ' ' {
		return append(dst, s...)
	}
	return appendQuoted(append(dst, '"'), s)
}

// noteFormula warns of the first formula. The text is left out, since it is not to be trusted.
func (e *csvEncoder) noteFormula(column int) {
	if e.warn != nil {
		e.undecided = false
		e.warn(fmt.Sprintf("column %s has text that a spreadsheet would take for a formula; %s", e.names[column], e.advice))
	}
}

// isFormula reports whether a spreadsheet could evaluate s. The signs are those of OWASP's advice
// on CSV injection; some programs first trim spaces, and East Asian ones accept full-width signs.
func isFormula(s []byte) bool {
	for len(s) > 0 && s[0] == ' ' {
		s = s[1:]
	}
	switch first, _ := utf8.DecodeRune(s); first {
	case '=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠':
		return true
	}
	return false
}

// appendQuoted appends s with its quotes doubled, and a closing quote.
func appendQuoted(dst, s []byte) []byte {
	for {
		n := bytes.IndexByte(s, '"')
		if n < 0 {
			break
		}
		dst = append(append(dst, s[:n]...), '"', '"')
		s = s[n+1:]
	}
	return append(append(dst, s...), '"')
}
