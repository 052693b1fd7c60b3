package codec

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	stdjson "encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// textValues parses column values from text in common notations. It rejects ambiguous values.
type textValues struct {
	decimal byte     // '.' or ','; 0 means '.', with commas as grouping only where unambiguous
	nulls   []string // texts that mean null in every column
	numbers scalar.Numbers
	times   timeReader
	scratch []byte

	json  *jsonDecoder // of lists
	lists map[*columnar.Buffer]*jsonField
}

// append appends a value. In a text column, a quoted empty string is not null.
func (r *textValues) append(col *columnar.Buffer, text []byte, isQuoted bool) error {
	if len(text) > 0 && r.nulls == nil && r.fastPath(col, text) {
		return nil
	}
	switch kind := col.Type.Kind; kind {
	case columnar.String, columnar.Bytes, columnar.JSON:
		empty := len(text) == 0 && col.Type.Nullable
		if empty && kind == columnar.JSON || !isQuoted && (empty || slices.Contains(r.nulls, string(text))) {
			return appendNull(col, text)
		}
		return r.bytes(col, text)
	default:
		text = scalar.Trim(text)
		if len(text) == 0 || slices.Contains(r.nulls, string(text)) {
			return appendNull(col, text)
		}
		if kind == columnar.List {
			return r.textList(col, text)
		}
		err := r.scalar(col, text)
		if err != nil && slices.Contains(notation.Nulls, strings.ToLower(string(text))) {
			return appendNull(col, text)
		}
		return err
	}
}

// fastPath appends a value in its most common notation, or returns false.
func (r *textValues) fastPath(col *columnar.Buffer, text []byte) bool {
	switch col.Type.Kind {
	case columnar.Int64:
		if n, end := jsonscan.ShortDigits(text, 0); end == len(text) {
			col.AppendInt64(n)
			return true
		}
	case columnar.String:
		if utf8.Valid(text) {
			col.AppendBytes(text)
			return true
		}
	case columnar.JSON:
		if jsonscan.ValidEnd(text, 0) == len(text) {
			col.AppendBytes(text)
			return true
		}
	case columnar.Float64:
		if d, end := scalar.Scan(text, 0); end == len(text) && (d.Plain || r.decimal != ',') {
			f, err := d.Float(text)
			if err != nil {
				return false
			}
			col.AppendFloat64(f)
			return true
		}
	case columnar.Decimal:
		// With more fraction digits than the scale, the point could be a thousands separator.
		if d, end := scalar.Scan(text, 0); end == len(text) && (d.Plain || r.decimal != ',') && -d.Exp <= int(col.Type.Scale) {
			return appendDecimal(col, d, text) == nil
		}
	case columnar.Timestamp:
		unit := &plausible[col.Type.Unit]
		if n, end := jsonscan.ShortDigits(text, 0); end == len(text) && n >= unit.from && n < unit.end && r.times.layout == nil {
			col.AppendInt64(n * unit.scale)
			return true
		}
	case columnar.Bool:
		if isTrue := string(text) == "true"; isTrue || string(text) == "false" {
			col.AppendBool(isTrue)
			return true
		}
	}
	return false
}

func appendNull(col *columnar.Buffer, text []byte) error {
	if !col.Type.Nullable {
		return diagnosis.NotNullable(fmt.Errorf("%s is null", quoted(text)), col.Type)
	}
	col.AppendNull()
	return nil
}

// bytes appends a value without trimming spaces.
func (r *textValues) bytes(col *columnar.Buffer, text []byte) (err error) {
	switch col.Type.Kind {
	case columnar.String:
		if !utf8.Valid(text) {
			return fmt.Errorf("%s is not UTF-8", quoted(text))
		}
	case columnar.Bytes:
		if digits, isHex := bytes.CutPrefix(text, []byte(`\x`)); isHex { // as PostgreSQL writes them
			r.scratch, err = hex.AppendDecode(r.scratch[:0], digits)
		} else {
			r.scratch, err = base64.StdEncoding.AppendDecode(r.scratch[:0], text)
		}
		if err != nil {
			return fmt.Errorf("%s is %w", quoted(text), errBase64)
		}
		text = r.scratch
	case columnar.JSON:
		if !stdjson.Valid(text) || !utf8.Valid(text) {
			return fmt.Errorf("%s: %w", quoted(text), errBadJSON)
		}
	}
	col.AppendBytes(text)
	return nil
}

// scalar appends a number, time or boolean.
func (r *textValues) scalar(col *columnar.Buffer, text []byte) error {
	r.numbers.Point = r.decimal
	switch col.Type.Kind {
	case columnar.Int64:
		v, err := r.numbers.Int(text)
		if err != nil {
			return numberError(text, err)
		}
		col.AppendInt64(v)
	case columnar.Float64:
		v, err := r.numbers.Float(text)
		if err == nil && math.IsNaN(v) { // among the spellings of null
			err = scalar.ErrNotNumber
		}
		if err != nil {
			return numberError(text, err)
		}
		col.AppendFloat64(v)
	case columnar.Decimal:
		n, _, err := r.numbers.Read(text)
		if err == nil && col.Type.Scale < 3 && r.numbers.CouldBeThousands(text) {
			err = scalar.ErrAmbiguous
		}
		if err != nil {
			return numberError(text, err)
		}
		return appendDecimal(col, n, text)
	case columnar.Timestamp, columnar.Date:
		v, err := r.times.value(text, &col.Type)
		if err != nil {
			return fmt.Errorf("%s is %w", quoted(text), err)
		}
		col.AppendInt64(v)
	case columnar.Bool:
		v, ok := scalar.Bool(text)
		if !ok {
			return fmt.Errorf("%s is neither true nor false", quoted(text))
		}
		col.AppendBool(v)
	}
	return nil
}

// numberError says why text is no number, and what makes it one.
func numberError(text []byte, err error) error {
	cause := fmt.Errorf("%s is %w", quoted(text), err)
	switch err {
	case scalar.ErrAmbiguous:
		return &diagnosis.Advised{Kind: diagnosis.AmbiguousNumber, Cause: cause, Advice: `Set decimal: "." or decimal: "," to the mark before decimals`}
	case scalar.ErrComma:
		return &diagnosis.Advised{Kind: diagnosis.DecimalComma, Cause: cause, Advice: `if it has a decimal comma, set decimal: ","`}
	case scalar.ErrUnit:
		return &diagnosis.Advised{Cause: cause, Advice: `declare the column as string and strip the rest, as in float(replace(price, "$", ""))`}
	}
	return cause
}
