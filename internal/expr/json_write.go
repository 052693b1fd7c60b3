package expr

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/operators/columnar"
)

// floatDigits is the length up to which a number survives the way through a float64.
const floatDigits = 16

var errJSONTooLong = failedIn("json", "%s", msgTooLong)

// appendOriginalJSON is like appendJSON, but keeps the text of a value that was read from JSON.
func appendOriginalJSON(dst []byte, v *value) ([]byte, error) {
	if v.s != "" && (v.k == kJSON || v.k == kFloat || v.k.nested()) {
		return append(dst, v.s...), nil
	}
	return appendJSON(dst, v)
}

// appendJSON writes a tagged value as JSON, members in the order of their names, so that equal
// values give equal text. It stops at MaxValueBytes: a value can share parts, so that what is small in
// memory is exponentially long when written.
func appendJSON(dst []byte, v *value) (_ []byte, err error) {
	if len(dst) > MaxValueBytes {
		return nil, errJSONTooLong
	}
	if v.null {
		return append(dst, "null"...), nil
	}
	if v.isUndecoded() {
		return appendScanned(dst, v.s, 0)
	}
	switch v.k {
	case kBool:
		return strconv.AppendBool(dst, v.i == 1), nil
	case kFloat:
		return appendJSONFloat(dst, v)
	case kString:
		return appendJSONText(dst, v.s)
	case kBytes:
		return appendJSONText(dst, base64.StdEncoding.EncodeToString([]byte(v.s)))
	case kTime:
		dst, err = appendTimestamp(append(dst, '"'), v.i)
		return append(dst, '"'), err
	case kDate:
		return append(columnar.AppendDate(append(dst, '"'), v.i), '"'), nil
	case kList:
		return appendJSONParts(dst, "[]", v.x, appendJSON)
	case kObject:
		return appendJSONParts(dst, "{}", v.x, appendJSON)
	}
	return columnar.AppendDecimal(dst, v.i, fractionDigits(v.k)), nil
}

func appendJSONFloat(dst []byte, v *value) ([]byte, error) {
	switch {
	case len(v.s) > floatDigits:
		return append(dst, v.s...), nil
	case v.f != v.f || math.IsInf(v.f, 0):
		return nil, failedIn("json", "cannot represent %g in JSON", v.f)
	}
	return appendFloat(dst, v.f)
}

// appendJSONParts writes an array, or with names an object.
func appendJSONParts(dst []byte, brackets string, x *composite, write func([]byte, *value) ([]byte, error)) (_ []byte, err error) {
	dst = append(dst, brackets[0])
	start, inline := len(dst), x.inlineAt()
	_, mayHide := x.absent()
	for i := range x.values {
		if mayHide && x.hides(i) || i == inline {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}
		if x.names != nil {
			if dst, err = appendJSONText(dst, x.names[i]); err != nil {
				return nil, err
			}
			dst = append(dst, ':')
		}
		if dst, err = write(dst, &x.values[i]); err != nil {
			return nil, err
		}
	}
	if inline >= 0 {
		if dst, err = x.appendUndeclared(dst, inline); err != nil {
			return nil, err
		}
	}
	return append(dst, brackets[1]), nil
}

func appendJSONText(dst []byte, s string) ([]byte, error) {
	if len(dst)+len(s) > MaxValueBytes {
		return nil, errJSONTooLong
	}
	if !mayBeEscaped(s) {
		return append(append(append(dst, '"'), s...), '"'), nil
	}
	quoted, err := json.Marshal(s)
	return append(dst, quoted...), err
}

// escapedBytes marks the ASCII characters that encoding/json escapes, and all other bytes.
var escapedBytes = func() (table [256]bool) {
	for c := range table {
		table[c] = c < ' ' || c > '~' || strings.ContainsRune(`"\<>&`, rune(c))
	}
	return table
}()

func mayBeEscaped(s string) bool {
	for i := 0; i < len(s); i++ {
		if !escapedBytes[s[i]] {
			continue
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		if size == 1 || r == '\u2028' || r == '\u2029' {
			return true
		}
		i += size - 1
	}
	return false
}

// toJSON returns the JSON text of a value, as json or as a string.
func (c *checker) toJSON(x node, k kind, at span, write func([]byte, *value) ([]byte, error)) node {
	call := c.strictCall(plain(k), at, func(e *Eval, args []value) (value, error) {
		text, err := write(e.json[:0], &args[0])
		if err != nil {
			return nullValue, err
		}
		e.json = text
		return value{k: k, s: e.added(append(e.arena, text...))}, e.workEach(len(text), costCall)
	}, x)
	call.(*rowCall).scans = true
	return call
}
