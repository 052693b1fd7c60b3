// Package jsonscan finds the ends of JSON values in raw text, without decoding them.
// Every function takes the text and an index, and returns an index:
//
//	end, err := jsonscan.SkipValue(text, jsonscan.SkipSpace(text, 0))
//
// It checks only what it needs to find an end, so it does not validate a document.
//
// On amd64, strings and nested values are scanned with AVX2 if the processor has it. Elsewhere, and
// with the build tag purego, portable code gives the same results. Only that code reports errors.
package jsonscan

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

// The scanners test eight bytes at once (SWAR), and a match sets the byte's top bit. Borrows
// propagate upwards, so only the lowest match is exact, and only that one is used.
const (
	ones  = 0x0101010101010101
	tops  = 0x8080808080808080
	quote = ones * '"'
	slash = ones * '\\'
)

// Limits of the vector code.
const (
	vectorBytes = 32 // the shortest text in which it finds the end of a string
	blockBytes  = 64 // the same for a nested value
	vectorDepth = 63 // its stack of brackets is one register
)

func zeroes(x uint64) uint64  { return (x - ones) & ^x & tops }
func below32(x uint64) uint64 { return (x - ones*0x20) & ^x & tops }

// Word returns the eight bytes at p, the first one lowest.
// The caller checks that v has them.
func Word(v []byte, p int) uint64 { return binary.LittleEndian.Uint64(v[p : p+8 : p+8]) }

// paddedWord is Word for any index in v, with zeros after its end. v must have eight bytes.
func paddedWord(v []byte, p int) uint64 {
	if over := p + 8 - len(v); over > 0 {
		return Word(v, len(v)-8) >> (8 * over & 63)
	}
	return Word(v, p)
}

// Errors that callers also find by themselves.
var (
	ErrUnclosed = errors.New("a string is not closed")
	ErrUTF8     = errors.New("a string is not UTF-8")
	ErrEnd      = errors.New("the document ends too early")
)

var (
	errControl  = errors.New("a control character in a string must be escaped")
	errEscape   = errors.New("invalid escape sequence")
	errDepth    = errors.New("nested too deeply")
	errNoValue  = errors.New("expected a value")
	errBrackets = errors.New("brackets do not match")
)

// PlainString finds the end of the string whose contents start at p. ok is false if it has escapes,
// control characters or invalid UTF-8, or is unterminated; Unescape handles those.
func PlainString(v []byte, p int) (end int, ok bool) {
	if vectorized && len(v) >= vectorBytes && uint(p) <= uint(len(v)) {
		if p = vectorPlainEnd(v, p); p < len(v) && v[p] == '"' {
			return p, true
		}
	}
	return wordPlainString(v, p)
}

func wordPlainString(v []byte, p int) (end int, ok bool) {
	start, high := p, uint64(0)
	for ; p+8 <= len(v); p += 8 {
		x := Word(v, p)
		if hit := zeroes(x^quote) | zeroes(x^slash) | below32(x); hit != 0 {
			n := bits.TrailingZeros64(hit) / 8
			high |= x & tops & (1<<(8*n) - 1)
			p += n
			return p, v[p] == '"' && (high == 0 || utf8.Valid(v[start:p]))
		}
		high |= x & tops
	}
	for ; p < len(v); p++ {
		switch c := v[p]; {
		case c == '"':
			return p, high == 0 || utf8.Valid(v[start:p])
		case c == '\\' || c < 0x20:
			return p, false
		default:
			high |= uint64(c) & tops
		}
	}
	return p, false
}

// PlainEnd returns the index after the ASCII bytes at p that need no escape.
func PlainEnd(v []byte, p int) int {
	if vectorized && len(v) >= vectorBytes && uint(p) <= uint(len(v)) {
		return vectorPlainEnd(v, p)
	}
	return wordPlainEnd(v, p)
}

func wordPlainEnd(v []byte, p int) int {
	for ; p+8 <= len(v); p += 8 {
		x := Word(v, p)
		if hit := zeroes(x^quote) | zeroes(x^slash) | below32(x) | x&tops; hit != 0 {
			return p + bits.TrailingZeros64(hit)/8
		}
	}
	for ; p < len(v); p++ {
		if c := v[p]; c == '"' || c == '\\' || c < 0x20 || c >= 0x80 {
			return p
		}
	}
	return p
}

// SkipString returns the index after the string whose contents start at p, or 0 if it is
// unterminated. It only looks for an unescaped quote and does not validate the contents.
func SkipString(v []byte, p int) int {
	if vectorized && len(v) >= vectorBytes && uint(p) <= uint(len(v)) {
		if p = vectorPlainEnd(v, p); p < len(v) && v[p] == '"' {
			return p + 1
		}
	}
	return wordSkipString(v, p)
}

func wordSkipString(v []byte, p int) int {
	for start := p; ; p++ {
		// Short strings are scanned inline, and long ones by IndexByte.
		var hit uint64
		for short := min(p+32, len(v)-8); p <= short; p += 8 {
			if hit = zeroes(Word(v, p) ^ quote); hit != 0 {
				break
			}
		}
		if hit != 0 {
			p += bits.TrailingZeros64(hit) / 8
		} else if n := bytes.IndexByte(v[p:], '"'); n >= 0 {
			p += n
		} else {
			return 0
		}
		if v[p-1] != '\\' || !escaped(v, start, p) {
			return p + 1
		}
	}
}

// escaped reports whether v[start:p] ends in an odd number of backslashes.
func escaped(v []byte, start, p int) bool {
	n := 0
	for p-1-n >= start && v[p-1-n] == '\\' {
		n++
	}
	return n%2 == 1
}

// Unescape appends the string whose first byte is at p and returns the index
// after its end. Lone surrogates become U+FFFD, as in every other decoder.
func Unescape(dst, v []byte, p int) ([]byte, int, error) {
	for p < len(v) {
		switch c := v[p]; {
		case c == '"':
			return dst, p + 1, nil
		case c == '\\':
			var err error
			if dst, p, err = Escape(dst, v, p+1); err != nil {
				return dst, p, err
			}
		case c < 0x20:
			return dst, p, errControl
		case c < utf8.RuneSelf:
			end := PlainEnd(v, p+1)
			dst, p = append(dst, v[p:end]...), end
		default:
			r, n := utf8.DecodeRune(v[p:])
			if r == utf8.RuneError && n == 1 {
				return dst, p, ErrUTF8
			}
			dst = append(dst, v[p:p+n]...)
			p += n
		}
	}
	return dst, p, ErrUnclosed
}

// Escape appends the character whose escape sequence continues at p, after its backslash, and
// returns the index after the sequence.
func Escape(dst, v []byte, p int) ([]byte, int, error) {
	if p >= len(v) {
		return dst, p, ErrUnclosed
	}
	switch c := v[p]; c {
	case '"', '\\', '/':
		return append(dst, c), p + 1, nil
	case 'b':
		return append(dst, '\b'), p + 1, nil
	case 'f':
		return append(dst, '\f'), p + 1, nil
	case 'n':
		return append(dst, '\n'), p + 1, nil
	case 'r':
		return append(dst, '\r'), p + 1, nil
	case 't':
		return append(dst, '\t'), p + 1, nil
	case 'u':
		r, ok := hex4(v, p+1)
		if !ok {
			return dst, p, errEscape
		}
		p += 5
		if utf16.IsSurrogate(r) {
			pair := rune(utf8.RuneError)
			if p+1 < len(v) && v[p] == '\\' && v[p+1] == 'u' {
				if low, ok := hex4(v, p+2); ok {
					pair = utf16.DecodeRune(r, low)
				}
			}
			if pair != utf8.RuneError {
				p += 6
			}
			r = pair
		}
		return utf8.AppendRune(dst, r), p, nil
	}
	return dst, p, errEscape
}

func hex4(v []byte, p int) (rune, bool) {
	if p+4 > len(v) {
		return 0, false
	}
	r := rune(0)
	for _, c := range v[p : p+4] {
		switch {
		case c-'0' <= 9:
			c -= '0'
		case c|0x20 >= 'a' && c|0x20 <= 'f':
			c = c | 0x20 - 'a' + 10
		default:
			return 0, false
		}
		r = r<<4 | rune(c)
	}
	return r, true
}

// SkipSpace returns the index after the whitespace at p.
func SkipSpace(v []byte, p int) int {
	for p < len(v) && (v[p] == ' ' || v[p] == '\n' || v[p] == '\t' || v[p] == '\r') {
		p++
	}
	return p
}

// MaxDepth limits the nesting of skipped values.
const MaxDepth = 1024

// SkipValue returns the index after the value at p. It only checks that quotes and brackets match.
func SkipValue(v []byte, p int) (int, error) { return SkipDeepValue(v, p, MaxDepth) }

// SkipDeepValue is like SkipValue, with another limit than MaxDepth.
func SkipDeepValue(v []byte, p, maxDepth int) (int, error) {
	if p >= len(v) {
		return p, ErrEnd
	}
	switch v[p] {
	case '"':
		if end := SkipString(v, p+1); end > 0 {
			return end, nil
		}
		return p, ErrUnclosed
	case '{', '[':
		if vectorized && len(v) >= blockBytes && maxDepth >= vectorDepth {
			if end := vectorNestedEnd(v, p); end > 0 {
				return end, nil
			}
		}
		return skipNested(v, p, maxDepth)
	}
	start := p
	for p < len(v) {
		switch v[p] {
		case ',', '}', ']', ' ', '\n', '\t', '\r':
			if p == start {
				return p, errNoValue
			}
			return p, nil
		case '"', '{', '[', ':':
			return p, errNoValue
		}
		p++
	}
	return p, nil
}

// SkipPlain is a quicker SkipValue for most strings, numbers and words. It returns 0 for other values.
func SkipPlain(v []byte, p int) int {
	if v[p] == '"' {
		p++
		if vectorized && len(v) >= vectorBytes { // SkipString, without the call
			if p = vectorPlainEnd(v, p); is(v, p, '"') {
				return p + 1
			}
		}
		return wordSkipString(v, p)
	}
	for end := p; end < len(v) && len(v) >= 8; end += 8 {
		x := paddedWord(v, end)
		// Stop at least at spaces, quotes, commas, brackets and colons.
		if hit := ((x - ones*'-') | ((x | ones*0x20) + ones*(0x80-'{')) | ((x ^ ones*':') - ones)) & tops; hit != 0 {
			if end += bits.TrailingZeros64(hit) / 8; end > p && (is(v, end, ',') || is(v, end, '}')) {
				return end
			}
			break
		}
	}
	return 0
}

func skipNested(v []byte, p, maxDepth int) (int, error) {
	open := make([]byte, 0, 128) // the brackets around p
	for p < len(v) {
		switch c := v[p]; c {
		case '"':
			if p = wordSkipString(v, p+1); p == 0 {
				return len(v), ErrUnclosed
			}
			continue
		case '{', '[':
			if len(open) == maxDepth {
				return p, errDepth
			}
			open = append(open, c)
		case '}', ']':
			if (open[len(open)-1] == '{') != (c == '}') {
				return p, errBrackets
			}
			if open = open[:len(open)-1]; len(open) == 0 {
				return p + 1, nil
			}
		}
		p++
	}
	return p, ErrEnd
}
