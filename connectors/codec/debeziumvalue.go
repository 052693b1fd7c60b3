package codec

import (
	"bytes"
	stdjson "encoding/json"
	"fmt"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// This file decodes Debezium's encodings of database types that JSON lacks. For times see
// debeziumtime.go.

// wireType is how a feed encodes a column.
type wireType struct {
	encoding wireEncoding
	scale    int           // of wireUnscaled
	unit     columnar.Unit // of wireTime
	wall     bool          // times have no zone, though they are written as if in UTC
	mayBeDay bool          // without a schema, small numbers are days

	digits, letters bool // Base64 without a schema was seen with digits only, and with more
}

type wireEncoding uint8

const (
	wireUnknown  wireEncoding = iota // the feed has no schema
	wirePlain                        // as in any JSON
	wireUnscaled                     // a decimal in Base64
	wireDays                         // a date, as days since 1970
	wireTime                         // a time in a unit
)

// connectValue reads the value at p if Debezium has its own encoding for it. If not, end is 0.
func (d *jsonDecoder) connectValue(f *jsonField, v []byte, p int) (end int, err error) {
	if d.omits {
		if end := placeholderAt(v, p); end > 0 {
			f.col.AppendNull()
			d.omitted = append(d.omitted, f.col)
			return end, nil
		}
	}
	kind := f.typ.Kind
	isNumber := kind == columnar.Decimal || kind == columnar.Int64 || kind == columnar.Float64
	switch c := v[p]; {
	case kind == columnar.Timestamp:
		return d.connectTime(f, v, p)
	case kind == columnar.Date:
		return connectDate(f, v, p)
	case c == '{' && (isNumber || kind == columnar.String):
		return d.variableDecimal(f, v, p)
	case c != '"':
	case kind == columnar.JSON:
		return d.quotedJSON(f, v, p)
	case isNumber, kind == columnar.String && f.wire.encoding == wireUnscaled:
		text, end, err := d.unquoted(f, v, p)
		if err != nil {
			return end, err
		} else if len(text) > 0 {
			return end, d.connectNumber(f, text)
		}
	}
	return 0, nil
}

// connectNumber reads a number in quotes.
func (d *jsonDecoder) connectNumber(f *jsonField, text []byte) error {
	w := &f.wire
	guessed := w.encoding == wireUnknown && d.base64Decimals
	switch {
	case w.encoding == wireUnscaled:
		if err := d.unscaled.appendTo(f, text, w.scale); err != errNotUnscaled {
			return err
		}
		return fmt.Errorf("%s is %w", quoted(text), errNotUnscaled)
	case guessed && f.typ.Kind == columnar.Decimal:
		if jsonscan.SkipDigits(text, 0) == len(text) {
			w.digits = true
		} else {
			w.letters = true
		}
		if err := d.unscaled.appendTo(f, text, int(f.typ.Scale)); err != errNotUnscaled {
			return err
		}
		return fmt.Errorf("%s is %w; if the connector writes decimals as text, set format: {debezium: {decimals: number}}", quoted(text), errNotUnscaled)
	}
	switch string(text) { // of decimal.handling.mode=string
	case "POSITIVE_INFINITY":
		text = scalar.Text("Infinity")
	case "NEGATIVE_INFINITY":
		text = scalar.Text("-Infinity")
	}
	err := d.quotedNumber(f, text)
	if !isNoNumber(err) {
		return err
	}
	advice := ""
	if _, notFloat := d.numbers.Float(text); notFloat == nil {
		advice = "; only a float64 can hold it"
	} else if guessed && len(text)%4 == 0 {
		advice = "; if it is a decimal in Base64, only the database knows its scale: declare the column with that, as in decimal(2), or enable the feed's schemas"
	} else if w.encoding == wireUnknown && len(text)%4 == 0 {
		advice = "; if the connector writes decimals in Base64, leave decimals: number out"
	}
	return fmt.Errorf("%s is not %s%s", quoted(text), article(f.typ.Kind), advice)
}

// digitsWarning reports a column that was read as Base64, but looks like decimals as text.
func (d *jsonDecoder) digitsWarning() string {
	for i := range d.fields {
		f := &d.fields[i]
		if f.wire.digits && !f.wire.letters {
			return fmt.Sprintf("%s is read as Base64, but its values have only digits; "+
				"if the connector has decimal.handling.mode: string, they are wrong: set format: {debezium: {decimals: number}}", f.name)
		}
	}
	return ""
}

// variableDecimal reads a decimal of a column without a fixed scale: {"scale": 2, "value": "BNI="}.
func (d *jsonDecoder) variableDecimal(f *jsonField, v []byte, p int) (int, error) {
	scale, value := int64(maxScale+1), []byte(nil)
	m := members{v: v, p: p}
	for m.next() {
		end, err := jsonscan.SkipValue(v, m.p)
		if err != nil {
			return end, err
		}
		text := v[m.p:end]
		switch string(m.key) {
		case "scale":
			if n, err := d.numbers.Int(text); err == nil {
				scale = n
			}
		case "value":
			value = bytes.Trim(text, `"`)
		}
		m.p = end
	}
	if m.err != nil {
		return m.p, m.err
	}
	if err := d.unscaled.appendTo(f, value, int(scale)); err != errNotUnscaled {
		return m.p, err
	}
	return d.null(f, v, p)
}

// quotedJSON reads a document embedded in a string, which is how JSON columns arrive.
func (d *jsonDecoder) quotedJSON(f *jsonField, v []byte, p int) (int, error) {
	text, end, err := jsonscan.Unescape(d.scratch[:0], v, p+1)
	d.scratch = text
	switch {
	case err != nil:
		return end, err
	case !stdjson.Valid(text):
		return p, fmt.Errorf("%s is not JSON; declare the column string", quoted(text))
	}
	f.col.AppendBytes(text)
	return end, nil
}
