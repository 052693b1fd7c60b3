package codec

import (
	"bytes"
	stdjson "encoding/json"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// This file decodes Debezium's encodings of database types that JSON lacks. Times are numbers (see
// timeReader.days) or ISO 8601.

// wireDecimal is a column's decimal encoding according to the feed's schema.
type wireDecimal struct {
	base64 bool  // else text is a number
	scale  uint8 // of Base64
}

// connectDecimal reads a decimal in quotes.
func (d *jsonDecoder) connectDecimal(f *jsonField, text []byte) error {
	w := wireDecimal{base64: d.base64Decimals, scale: f.typ.Scale}
	if f.wire != nil {
		w = *f.wire
	}
	if w.base64 {
		if err := d.unscaled.appendTo(f, text, int(w.scale)); err != errNotUnscaled {
			return err
		}
		return fmt.Errorf("%s is not a decimal in Base64; if the connector writes decimals as text, set format: {debezium: {decimals: number}}", quoted(text))
	}
	n, end := scalar.Scan(text, 0)
	if end != len(text) {
		return fmt.Errorf("%s is not a number; if the connector writes decimals in Base64, leave decimals: number out", quoted(text))
	}
	return appendDecimal(f.col, n, text)
}

// variableDecimal reads a decimal of a column without a fixed scale: {"scale": 2, "value": "BNI="}.
func (d *jsonDecoder) variableDecimal(f *jsonField, v []byte, p int) (int, error) {
	scale, value := int64(-1), []byte(nil)
	m := members{v: v, p: p}
	for m.next() {
		end, err := skipValue(v, m.p)
		if err != nil {
			return end, err
		}
		switch text := v[m.p:end]; string(m.key) {
		case "scale":
			if n, last := scalar.Scan(text, 0); last == len(text) {
				scale, _ = n.Scaled(0, false)
			}
		case "value":
			value = bytes.Trim(text, `"`)
		}
		m.p = end
	}
	if m.err != nil {
		return m.p, m.err
	}
	if scale >= 0 && scale <= columnar.DecimalDigits {
		if err := d.unscaled.appendTo(f, value, int(scale)); err != errNotUnscaled {
			return m.p, err
		}
	}
	return p, fmt.Errorf("%s is not a decimal", quoted(valueAt(v, p)))
}

// quotedJSON reads a document embedded in a string, which is how JSON columns arrive.
func (d *jsonDecoder) quotedJSON(f *jsonField, v []byte, p int) (int, error) {
	text, end, err := unescape(d.scratch[:0], v, p+1)
	d.scratch = text
	switch {
	case err != nil:
		return end, err
	case !stdjson.Valid(text) && string(text) != unavailable:
		return p, fmt.Errorf("%s is not JSON; declare the column string", quoted(text))
	}
	f.col.AppendBytes(text)
	return end, nil
}

// unavailable is the placeholder for a large unchanged value that PostgreSQL omits from updates.
const unavailable = "__debezium_unavailable_value"

var errUnavailable = errors.New("the database did not send the value, which is large and has not changed; " +
	"set REPLICA IDENTITY FULL for the table in PostgreSQL, or leave the column out")

// isUnavailable reports whether the last value of a text column is the placeholder.
func isUnavailable(c *columnar.Buffer) bool {
	n := len(c.Off) - 1
	return n > 0 && int(c.Off[n]-c.Off[n-1]) == len(unavailable) && bytes.HasSuffix(c.Data, []byte(unavailable))
}
