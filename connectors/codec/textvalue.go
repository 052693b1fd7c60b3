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

// textValues reads the values of columns from text, in the ways in which programs,
// databases and people write them. What can mean two things is refused.
type textValues struct {
	decimal byte     // the decimal sign, '.' or ','; 0 if nobody said: '.', and commas only group where that is certain
	nulls   []string // texts that mean null in every column
	times   timeReader
	scratch []byte

	json  *jsonDecoder // of lists
	lists map[*columnar.Buffer]*jsonField
}

// missing are the texts that mean null in columns of numbers, times and truth
// values, in any case. In a column of text they could be meant as they are.
var missing = []string{"null", "na", "n/a", "#n/a", "<na>", "nan", "nat", "none", `\n`}

// append appends a value. In quotes an empty text is no null for a column of text.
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

// fastPath appends what values nearly always are, as the general way would; it returns
// false for all others.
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
		// Numbers with more digits behind the point may mean thousands by it.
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

// bytes appends a value whose spaces count.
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

// scalar appends a number, a time or a truth value.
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

// likeThousands says whether a whole number such as 12.000 has three decimals, so that it
// is likely meant as twelve thousand.
func likeThousands(text []byte) bool {
	point := bytes.IndexByte(text, '.')
	return point >= 0 && point == len(text)-4 && text[point+1]-'0' <= 9 && text[point+3]-'0' <= 9
}

// parseBool reads a truth value as databases and spreadsheets write it.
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

// trimSpaces takes spaces off both ends, also those that do not break a line.
func trimSpaces(text []byte) []byte {
	if len(text) == 0 || text[0] > ' ' && text[0] < utf8.RuneSelf && text[len(text)-1] > ' ' && text[len(text)-1] < utf8.RuneSelf {
		return text
	}
	return bytes.TrimSpace(text)
}

var (
	errAmbiguousSeparator = errors.New(`not clear: thousands or decimals? Set decimal: "." or decimal: "," to the mark before decimals`)
	errComma              = errors.New(`not a number with a decimal point; if a comma stands before its decimals, set decimal: ","`)
	errUnit               = errors.New(`not a number alone; declare the column as string and cut the rest off, such as float(replace(price, "$", ""))`)
)

// number reads a number by JSON's grammar, or with what people add to it: a plus
// sign, leading zeros, no digit on one side of the point, groups of three digits.
// digits is the number in JSON's grammar; it is lent until the next call.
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

// plainNumber appends a number in JSON's grammar. sign stands before its decimals;
// it is 0 if nobody said which one does.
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
	if _, end := scanDecimal(dst, 0); end != len(dst) { // for its decimals or its exponent
		return dst, notNumber(number, sign)
	}
	return dst, nil
}

// cutSign takes the sign off a number: a plus or minus in front, or what stands for a
// minus in accounts: a minus behind the number, or brackets around it.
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

// notNumber tells a number with a decimal comma, or with its unit, from other text.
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

// separators are what can stand between groups of three digits.
var separators = []string{",", ".", "'", "’", " ", "\u00a0", "\u202f"}

// appendGroups appends the digits of a whole number without the separators of its
// groups, and returns how many groups there are; 0 if it is no such number.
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
