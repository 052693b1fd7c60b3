// Package spelling compares the names of fields by their letters, so that the formats notice a field that its
// producer has renamed from price to Price.
package spelling

import (
	"bytes"
	"iter"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/operators/columnar"
)

// Advice says what to do about a field in another spelling.
const Advice = "use that name in the schema, or declare both spellings"

// AppendLetters appends the letters and digits of a name, in one case.
func AppendLetters(dst, name []byte) []byte {
	for _, r := range string(name) {
		if unicode.IsLetter(r) || unicode.IsMark(r) || unicode.IsDigit(r) {
			dst = utf8.AppendRune(dst, unicode.ToLower(unicode.ToUpper(r)))
		}
	}
	return dst
}

// Same reports whether two names differ only in case, spaces and punctuation, such as order_id, orderId and Order ID.
func Same(a, b string) bool {
	letters := AppendLetters(nil, []byte(a))
	return len(letters) > 0 && bytes.Equal(letters, AppendLetters(nil, []byte(b)))
}

// Other returns the field that spells a missing name in another way and is not declared itself, or "".
func Other(name string, fields iter.Seq[string], declared []columnar.Entry) string {
	if IsReserved(name) {
		return ""
	}
	for field := range fields {
		if Same(field, name) && !IsReserved(field) && !slices.ContainsFunc(declared, func(e columnar.Entry) bool { return e.Name == field }) {
			return field
		}
	}
	return ""
}

// IsReserved reports whether a name is one that a format adds to the data, such as __type or __deleted.
func IsReserved(name string) bool { return len(name) > 2 && name[:2] == "__" }
