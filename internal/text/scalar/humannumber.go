package scalar

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"unicode"
)

// Errors for text that resembles a number.
var (
	ErrAmbiguous = errors.New("ambiguous: thousands or decimals?")
	ErrComma     = errors.New("not a number with a decimal point")
	ErrUnit      = errors.New("not a plain number")
)

// Numbers reads numbers as programs and people write them: JSON's notation, and also with
// surrounding spaces, a plus sign, leading zeros, a leading or trailing point, thousands separators
// or an accountant's minus. The zero value is ready. It is not safe for concurrent use.
type Numbers struct {
	// Point is the decimal separator, '.' or ','. Zero means '.', and then a comma groups
	// thousands only where it can mean nothing else.
	Point byte

	digits []byte
}

// Read returns a number, and its digits in JSON's notation, which are valid until the next call.
func (r *Numbers) Read(text []byte) (n Number, digits []byte, err error) {
	if text = Trim(text); len(text) == 0 {
		return n, nil, ErrNotNumber
	}
	n, end := Scan(text, 0)
	if end == len(text) && (n.Plain || r.Point != ',') {
		return n, text, nil
	}
	if r.digits, err = plainNumber(r.digits[:0], text, r.Point); err != nil {
		return n, nil, err
	}
	n, _ = Scan(r.digits, 0)
	return n, r.digits, nil
}

// Int reads a whole number. Its fraction can be zero, as in 5.0.
func (r *Numbers) Int(text []byte) (int64, error) {
	n, _, err := r.Read(text)
	switch {
	case err != nil:
		return 0, err
	case !n.Plain && r.CouldBeThousands(text):
		return 0, ErrAmbiguous
	}
	return n.Scaled(0, false)
}

// Float reads a number, NaN or an infinity.
func (r *Numbers) Float(text []byte) (float64, error) {
	n, digits, err := r.Read(text)
	if err == nil {
		return n.Float(digits)
	}
	switch strings.ToLower(alias(Trim(text))) {
	case "nan":
		return math.NaN(), nil
	case "inf", "+inf", "infinity", "+infinity":
		return math.Inf(1), nil
	case "-inf", "-infinity":
		return math.Inf(-1), nil
	}
	return 0, err
}

// CouldBeThousands reports whether the point in a number such as 12.000 could group thousands.
func (r *Numbers) CouldBeThousands(text []byte) bool {
	text = Trim(text)
	point := bytes.IndexByte(text, '.')
	return r.Point == 0 && point >= 0 && point == len(text)-4 && text[point+1]-'0' <= 9 && text[point+3]-'0' <= 9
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
		return dst, ErrAmbiguous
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
	if _, end := Scan(dst, 0); end != len(dst) { // bad fraction or exponent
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
		return ErrNotNumber
	case sign != ',' && bytes.IndexByte(text, ',') >= 0 && len(bytes.Trim(text, "0123456789.,")) == 0:
		return ErrComma
	case bytes.ContainsFunc(text, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsSymbol(r) || r == '%' }):
		return ErrUnit
	}
	return ErrNotNumber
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
