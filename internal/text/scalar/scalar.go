// Package scalar reads numbers, booleans and times from text. Formats, conversion functions, tests
// and create all read through it, so they accept the same notations.
//
// It rejects what is ambiguous. Its errors name no option, because each caller has its own:
//
//	micros, local, err := scalar.Time([]byte("2026-05-06 07:08:09"))
//
// No function retains or changes the text that it reads.
package scalar

import (
	"bytes"
	"strings"
	"unicode/utf8"
	"unsafe"
)

// Bool reads a boolean as databases and spreadsheets write it.
func Bool(text []byte) (value, ok bool) {
	if text = Trim(text); len(text) > len("false") {
		return false, false
	}
	for i, word := range [...]string{"true", "false", "1", "0", "t", "f", "yes", "no", "y", "n", "on", "off"} {
		if strings.EqualFold(alias(text), word) {
			return i%2 == 0, true
		}
	}
	return false, false
}

// Trim trims whitespace, including non-breaking spaces.
func Trim(text []byte) []byte {
	if len(text) == 0 || text[0] > ' ' && text[0] < utf8.RuneSelf && text[len(text)-1] > ' ' && text[len(text)-1] < utf8.RuneSelf {
		return text
	}
	return bytes.TrimSpace(text)
}

// Text returns the bytes of s without copying them, for the readers of this package.
func Text(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// alias returns b as a string without copying. The string must not be retained.
func alias(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
