// Package bom removes the byte order mark with which Windows programs begin a text. Call it where the bytes enter.
//
// Bytes that are not UTF-8 stay as they are, so that the caller can report them. The sources of files need the
// mark's length for their positions, and get it from connectors/internal/textform.
package bom

import (
	"bufio"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Mark is the byte order mark in UTF-8.
const Mark = "\ufeff"

// Trim returns text without a leading Mark, and copies nothing. It is for input that must be UTF-8.
func Trim(text []byte) []byte {
	if len(text) >= len(Mark) && string(text[:len(Mark)]) == Mark {
		return text[len(Mark):]
	}
	return text
}

// Decode returns a copy of text without its mark, converted to UTF-8 if the mark is that of UTF-16.
func Decode(text []byte) []byte {
	decoded, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), text) // these decoders refuse no input
	return decoded
}

// NewReader is Decode for a stream. It waits for the first byte.
func NewReader(in io.Reader) io.Reader {
	b := bufio.NewReader(in)
	// BOMOverride waits for three bytes, which would hold back a short line from a terminal. No mark begins below 0xef.
	if first, _ := b.Peek(1); len(first) == 0 || first[0] < Mark[0] {
		return b
	}
	return transform.NewReader(b, unicode.BOMOverride(transform.Nop))
}
