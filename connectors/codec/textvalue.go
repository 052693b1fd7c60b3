package codec

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	stdjson "encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/operators/columnar"
)

// textValues parses column values from text in common notations. It rejects ambiguous values.
type textValues struct {
	decimal byte     // '.' or ','; 0 means '.', with commas as grouping only where unambiguous
	nulls   []string // texts that mean null in every column
	times   timeReader
	scratch []byte

	json  *jsonDecoder // of lists
	lists map[*columnar.Buffer]*jsonField
}

// missing lists the case-insensitive spellings of null in numeric, time and boolean columns. In
// text columns they could be real values.
var missing = []string{"null", "na", "n/a", "#n/a", "<na>", "nan", "nat", "none", `\n`}

// append appends a value. In a text column, a quoted empty string is not null.
func (r *textValues) append(col *columnar.Buffer, text []byte, isQuoted bool) error {
	if len(text) > 0 && r.nulls == nil && r.fastPath(col, text) {
		return nil
	}
	switch kind := col.Type.Kind; kind {
	case columnar.String, columnar.Bytes, columnar.JSON:
		if !isQuoted && (len(text) == 0 && col.Type.Nullable || slices.Contains(r.nulls, string(text))) {
			return appendNull(col, text)
		}
		return r.bytes(col, text)
	default:
		text = trimSpaces(text)
		if len(text) == 0 || slices.Contains(r.nulls, string(text)) {
			return appendNull(col, text)
		}
		if kind == columnar.List {
			return r.textList(col, text)
		}
		err := r.scalar(col, text)
		if err != nil && slices.Contains(missing, strings.ToLower(string(text))) {
			return appendNull(col, text)
		}
		return err
	}
}

// fastPath appends a value in its most common notation, or returns false.
func (r *textValues) fastPath(col *columnar.Buffer, text []byte) bool {
	switch col.Type.Kind {
	case columnar.Int64:
		if n, end := shortDigits(text, 0); end == len(text) {
			col.AppendInt64(n)
			return true
		}
	case columnar.String:
		if utf8.Valid(text) {
			col.AppendBytes(text)
			return true
		}
	case columnar.Float64:
		if d, end := scanDecimal(text, 0); end == len(text) && (d.plain || r.decimal != ',') {
			f, err := d.float(text)
			if err != nil {
				return false
			}
			col.AppendFloat64(f)
			return true
		}
	case columnar.Decimal:
		// With more fraction digits than the scale, the point could be a thousands separator.
		if d, end := scanDecimal(text, 0); end == len(text) && (d.plain || r.decimal != ',') && -d.exp <= int(col.Type.Scale) {
			return appendDecimal(col, d, text) == nil
		}
	case columnar.Timestamp:
		unit := &plausible[col.Type.Unit]
		if n, end := shortDigits(text, 0); end == len(text) && n >= unit.from && n < unit.end && r.times.layout == "" {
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
		return fmt.Errorf("%s is null; declare it %s|null if that is allowed", quoted(text), col.Type)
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
	switch col.Type.Kind {
	case columnar.Int64:
		d, _, err := r.number(text)
		if err != nil {
			return err
		}
		if r.decimal == 0 && likeThousands(text) {
			return fmt.Errorf("%s is %w", quoted(text), errAmbiguousSeparator)
		}
		v, err := d.scaled(0, false)
		if err != nil {
			return fmt.Errorf("%s is %w", quoted(text), err)
		}
		col.AppendInt64(v)
	case columnar.Float64:
		d, digits, err := r.number(text)
		if err != nil {
			return err
		}
		v, err := d.float(digits)
		if err != nil {
			return fmt.Errorf("%s is %w", quoted(text), err)
		}
		col.AppendFloat64(v)
	case columnar.Decimal:
		d, _, err := r.number(text)
		if err != nil {
			return err
		}
		if r.decimal == 0 && col.Type.Scale < 3 && likeThousands(text) {
			return fmt.Errorf("%s is %w", quoted(text), errAmbiguousSeparator)
		}
		return appendDecimal(col, d, text)
	case columnar.Timestamp:
		v, err := r.times.read(text, col.Type.Unit)
		if err != nil {
			return fmt.Errorf("%s is %w", quoted(text), err)
		}
		col.AppendInt64(v)
	case columnar.Bool:
		v, ok := parseBool(text)
		if !ok {
			return fmt.Errorf("%s is neither true nor false", quoted(text))
		}
		col.AppendBool(v)
	}
	return nil
}

// likeThousands reports whether text has three decimals, like 12.000, and so could mean thousands.
func likeThousands(text []byte) bool {
	point := bytes.IndexByte(text, '.')
	return point >= 0 && point == len(text)-4 && text[point+1]-'0' <= 9 && text[point+3]-'0' <= 9
}

// parseBool reads a boolean as databases and spreadsheets write it.
func parseBool(text []byte) (value, ok bool) {
	if len(text) > len("false") {
		return false, false
	}
	for i, word := range [...]string{"true", "false", "1", "0", "t", "f", "yes", "no", "y", "n", "on", "off"} {
		if strings.EqualFold(alias(text), word) {
			return i%2 == 0, true
		}
	}
	return false, false
}

// trimSpaces trims whitespace, including non-breaking spaces.
func trimSpaces(text []byte) []byte {
	if len(text) == 0 || text[0] > ' ' && text[0] < utf8.RuneSelf && text[len(text)-1] > ' ' && text[len(text)-1] < utf8.RuneSelf {
		return text
	}
	return bytes.TrimSpace(text)
}

var (
	errAmbiguousSeparator = errors.New(`ambiguous: thousands or decimals? Set decimal: "." or decimal: "," to the mark before decimals`)
	errComma              = errors.New(`not a number with a decimal point; if it has a decimal comma, set decimal: ","`)
	errUnit               = errors.New(`not a plain number; declare the column as string and strip the rest, as in float(replace(price, "$", ""))`)
)

// number reads a JSON number, also allowing a plus sign, leading zeros, a leading or trailing
// point, and thousands separators. digits is the number in JSON notation, valid until the next
// call.
func (r *textValues) number(text []byte) (d decimal, digits []byte, err error) {
	d, end := scanDecimal(text, 0)
	if end == len(text) && (d.plain || r.decimal != ',') {
		return d, text, nil
	}
	if r.scratch, err = plainNumber(r.scratch[:0], text, r.decimal); err != nil {
		return d, nil, fmt.Errorf("%s is %w", quoted(text), err)
	}
	d, _ = scanDecimal(r.scratch, 0)
	return d, r.scratch, nil
}

// plainNumber appends text in JSON notation. sign is the decimal separator, or 0 if unset.
func plainNumber(dst, text []byte, sign byte) ([]byte, error) {
	number, negative := cutSign(text)
	if negative {
		dst = append(dst, '-')
	}
	point := byte('.')
	if sign == ',' {
		point = ','
	}
	exponent := bytes.IndexAny(number, "eE")
	if exponent < 0 {
		exponent = len(number)
	}
	whole, decimals, hasPoint := bytes.Cut(number[:exponent], []byte{point})
	from := len(dst)
	dst, groups := appendGroups(dst, whole, point)
	if groups == 0 || len(dst) == from && len(decimals) == 0 {
		return dst, notNumber(number, sign)
	}
	if groups == 2 && sign == 0 && !hasPoint && bytes.IndexByte(whole, ',') >= 0 {
		return dst, errAmbiguousSeparator
	}
	zeros := len(dst) - from - len(bytes.TrimLeft(dst[from:], "0"))
	dst = append(dst[:from], dst[from+zeros:]...)
	if len(dst) == from {
		dst = append(dst, '0')
	}
	if len(decimals) > 0 {
		dst = append(append(dst, '.'), decimals...)
	}
	dst = append(dst, number[exponent:]...)
	if _, end := scanDecimal(dst, 0); end != len(dst) { // bad fraction or exponent
		return dst, notNumber(number, sign)
	}
	return dst, nil
}

// cutSign removes a leading sign, or an accounting-style trailing minus or parentheses.
func cutSign(text []byte) (number []byte, negative bool) {
	last := len(text) - 1
	switch {
	case text[0] == '+':
		return text[1:], false
	case text[0] == '-':
		return text[1:], true
	case bytes.HasPrefix(text, []byte("\u2212")):
		return text[len("\u2212"):], true
	case text[last] == '-':
		return text[:last], true
	case text[0] == '(' && text[last] == ')':
		return text[1:last], true
	}
	return text, false
}

// notNumber picks the most helpful error: decimal comma, attached unit, or not a number at all.
func notNumber(text []byte, sign byte) error {
	switch {
	case !bytes.ContainsAny(text, "0123456789") || text[0] == '#': // such as #DIV/0!
		return errNotNumber
	case sign != ',' && bytes.IndexByte(text, ',') >= 0 && len(bytes.Trim(text, "0123456789.,")) == 0:
		return errComma
	case bytes.ContainsFunc(text, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsSymbol(r) || r == '%' }):
		return errUnit
	}
	return errNotNumber
}

// separators lists the accepted thousands separators.
var separators = []string{",", ".", "'", "’", " ", "\u00a0", "\u202f"}

// appendGroups appends an integer's digits without thousands separators. groups is 0 if the integer
// is malformed.
func appendGroups(dst, whole []byte, point byte) (digits []byte, groups int) {
	separator, size := "", 0 // size is the current group's
	groups = 1
	for i := 0; i < len(whole); {
		if whole[i]-'0' <= 9 {
			dst = append(dst, whole[i])
			size++
			i++
			continue
		}
		if groups == 1 {
			for _, s := range separators {
				if s[0] != point && bytes.HasPrefix(whole[i:], []byte(s)) {
					separator = s
				}
			}
		}
		first := groups == 1 && size >= 1 && size <= 3 && whole[0] != '0'
		if separator == "" || !bytes.HasPrefix(whole[i:], []byte(separator)) || !first && (groups == 1 || size != 3) {
			return dst, 0
		}
		i += len(separator)
		groups++
		size = 0
	}
	if groups > 1 && size != 3 {
		return dst, 0
	}
	return dst, groups
}
