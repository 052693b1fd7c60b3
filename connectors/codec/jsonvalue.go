package codec

import (
	"encoding/base64"
	stdjson "encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// value reads the value at p into a field's column and returns the index after
// it.
func (d *jsonDecoder) value(f *jsonField, v []byte, p int) (int, error) {
	if p >= len(v) {
		return p, jsonscan.ErrEnd
	}
	if d.connect {
		if end, err := d.connectValue(f, v, p); end > 0 || err != nil {
			return end, err
		}
	}
	if v[p] == 'n' {
		return d.null(f, v, p)
	}
	switch f.typ.Kind {
	case columnar.Int64:
		n, end := scalar.Scan(v, p)
		if end == 0 {
			return d.text(f, v, p)
		}
		if err := f.appendInt(n); err != nil {
			return p, err
		}
		return end, nil
	case columnar.String:
		if v[p] != '"' {
			return d.literalText(f, v, p)
		}
		if end, ok := jsonscan.PlainString(v, p+1); ok {
			f.col.AppendBytes(v[p+1 : end])
			return end + 1, nil
		}
		return d.escaped(f, v, p+1)
	case columnar.Float64:
		n, end := scalar.Scan(v, p)
		if end == 0 {
			return d.text(f, v, p)
		}
		if err := f.appendFloat(n, v[p:end]); err != nil {
			return p, err
		}
		return end, nil
	case columnar.Decimal:
		n, end := scalar.Scan(v, p)
		if end == 0 {
			return d.text(f, v, p)
		}
		return end, appendDecimal(f.col, n, v[p:end])
	case columnar.Timestamp:
		n, end := scalar.Scan(v, p)
		if end == 0 || d.times.layout != nil {
			return d.text(f, v, p)
		}
		t, err := d.times.number(n, f.typ.Unit)
		if err != nil {
			return p, fmt.Errorf("%s is %w", v[p:end], err)
		}
		f.col.AppendInt64(t)
		return end, nil
	case columnar.Date:
		return d.text(f, v, p)
	case columnar.Bool:
		if end := jsonscan.Literal(v, p, "true"); end > 0 {
			f.col.AppendBool(true)
			return end, nil
		}
		if end := jsonscan.Literal(v, p, "false"); end > 0 {
			f.col.AppendBool(false)
			return end, nil
		}
		return d.text(f, v, p)
	case columnar.Bytes:
		if v[p] == '"' {
			return d.base64(f, v, p+1)
		}
	case columnar.List:
		return d.list(f, v, p)
	case columnar.JSON:
		return d.raw(f, v, p)
	}
	return d.null(f, v, p)
}

func (f *jsonField) appendInt(n scalar.Number) error {
	i, err := n.Scaled(0, false)
	if err == nil {
		f.col.AppendInt64(i)
	}
	return err
}

func (f *jsonField) appendFloat(n scalar.Number, text []byte) error {
	x, err := n.Float(text)
	if err == nil {
		f.col.AppendFloat64(x)
	}
	return err
}

// literalText reads a number or a boolean into a string column, as it is written.
func (d *jsonDecoder) literalText(f *jsonField, v []byte, p int) (int, error) {
	if !d.literalsAsText || v[p] == '{' || v[p] == '[' {
		return d.null(f, v, p)
	}
	end := jsonscan.ValidEnd(v, p)
	if end <= p {
		return d.null(f, v, p)
	}
	f.col.AppendBytes(v[p:end])
	return end, nil
}

// null reads a null, or reports a type mismatch.
func (d *jsonDecoder) null(f *jsonField, v []byte, p int) (int, error) {
	end := jsonscan.Literal(v, p, "null")
	switch {
	case end == 0 && f.typ.Map != nil:
		return p, fmt.Errorf("%s is not an object", shown(valueAt(v, p)))
	case end == 0:
		return p, fmt.Errorf("%s is not %s", shown(valueAt(v, p)), article(f.typ.Kind))
	case !f.typ.Nullable:
		return p, diagnosis.NotNullable(errors.New("null"), f.typ)
	}
	f.col.AppendNull()
	return end, nil
}

func article(k columnar.Kind) string {
	switch k {
	case columnar.Int64:
		return "an int64"
	case columnar.Timestamp:
		return "a timestamp"
	}
	return "a " + k.String()
}

// escaped reads a string that jsonscan.PlainString rejected.
func (d *jsonDecoder) escaped(f *jsonField, v []byte, p int) (int, error) {
	var err error
	if d.scratch, p, err = jsonscan.Unescape(d.scratch[:0], v, p); err != nil {
		return p, err
	}
	f.col.AppendBytes(d.scratch)
	return p, nil
}

// valueAt returns the text of the value at p alone, for a message.
func valueAt(v []byte, p int) []byte {
	if end, err := jsonscan.SkipValue(v, p); err == nil {
		return v[p:end]
	}
	return v[p:]
}

// shown returns a JSON value for a message. It adds quotes only if the value would not print on one line.
func shown(value []byte) string {
	const most = 30
	text, cut := string(value), ""
	if len(text) > most {
		text, cut = strings.ToValidUTF8(text[:most], ""), "…"
	}
	if text == "" || !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return quoted(value)
	}
	return text + cut
}

// text reads a time or date, or a quoted number or boolean. An empty string is null.
func (d *jsonDecoder) text(f *jsonField, v []byte, p int) (int, error) {
	text, end, err := d.unquoted(f, v, p)
	switch {
	case err != nil:
		return end, err
	case text == nil || len(text) == 0 && !f.typ.Nullable:
		return d.null(f, v, p)
	case len(text) == 0:
		f.col.AppendNull()
		return end, nil
	}
	switch f.typ.Kind {
	case columnar.Timestamp, columnar.Date:
		t, err := d.times.value(text, &f.typ)
		if err != nil {
			return p, fmt.Errorf("%s is %w", shown(v[p:end]), err)
		}
		f.col.AppendInt64(t)
		return end, nil
	case columnar.Bool:
		if value, ok := scalar.Bool(text); ok {
			f.col.AppendBool(value)
			return end, nil
		}
	default:
		if f.typ.Kind == columnar.Decimal && d.base64Decimals {
			if err := d.unscaled.appendTo(f, text, int(f.typ.Scale)); err != errNotUnscaled {
				return end, err
			}
		}
		if err := d.quotedNumber(f, text); !isNoNumber(err) {
			return end, err
		}
	}
	return d.null(f, v, p)
}

// quotedNumber appends a number that is written as text.
func (d *jsonDecoder) quotedNumber(f *jsonField, text []byte) error {
	if f.typ.Kind == columnar.Float64 {
		x, err := d.numbers.Float(text)
		if err == nil {
			f.col.AppendFloat64(x)
		}
		return err
	}
	n, _, err := d.numbers.Read(text)
	switch {
	case err != nil:
		return err
	case f.typ.Kind == columnar.Int64:
		return f.appendInt(n)
	}
	return appendDecimal(f.col, n, text)
}

// isNoNumber reports whether quotedNumber failed on the text, and not on its value.
func isNoNumber(err error) bool {
	return err == scalar.ErrNotNumber || err == scalar.ErrUnit || err == scalar.ErrComma || err == scalar.ErrAmbiguous
}

// unquoted returns the text of the string at p, or of a number that represents a time or boolean,
// and nil for other values. The text is valid until the next call.
func (d *jsonDecoder) unquoted(f *jsonField, v []byte, p int) (text []byte, end int, err error) {
	if v[p] != '"' {
		if _, end = scalar.Scan(v, p); end == 0 || f.typ.Kind != columnar.Timestamp && f.typ.Kind != columnar.Date && (f.typ.Kind != columnar.Bool || !d.connect) {
			return nil, p, nil
		}
		return v[p:end], end, nil
	}
	if end, ok := jsonscan.PlainString(v, p+1); ok {
		return v[p+1 : end], end + 1, nil
	}
	d.scratch, end, err = jsonscan.Unescape(d.scratch[:0], v, p+1)
	return d.scratch, end, err
}

var errBase64 = errors.New("not Base64")

func (d *jsonDecoder) base64(f *jsonField, v []byte, p int) (int, error) {
	text, end := d.scratch[:0], 0
	var err error
	if text, end, err = jsonscan.Unescape(text, v, p); err != nil {
		return end, err
	}
	d.scratch = text
	// Decode in place: the output is never longer than the input.
	n, err := base64.StdEncoding.Decode(text, text)
	if err != nil {
		return p, errBase64
	}
	f.col.AppendBytes(text[:n])
	return end, nil
}

var errBadJSON = errors.New("the value is not valid JSON")

// raw keeps the text of a value.
func (d *jsonDecoder) raw(f *jsonField, v []byte, p int) (int, error) {
	end, err := jsonscan.SkipValue(v, p)
	switch {
	case err != nil:
		return end, err
	case jsonscan.ValidEnd(v, p) == end:
		f.col.AppendBytes(v[p:end])
		return end, nil
	case stdjson.Valid(v[p:end]):
		return p, jsonscan.ErrUTF8
	}
	return p, errBadJSON
}
