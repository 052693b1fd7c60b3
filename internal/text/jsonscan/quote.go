package jsonscan

import "unicode/utf8"

// AppendString appends s as a JSON string with minimal escaping. Invalid UTF-8 becomes U+FFFD.
func AppendString(dst, s []byte) []byte {
	dst = append(dst, '"')
	for {
		n := PlainEnd(s, 0)
		dst = append(dst, s[:n]...)
		if s = s[n:]; len(s) == 0 {
			return append(dst, '"')
		}
		dst, s = appendSpecial(dst, s)
	}
}

// appendSpecial appends the first character of s, which is not plain, or all up to the next in ASCII.
func appendSpecial(dst, s []byte) (out, rest []byte) {
	const hex = "0123456789abcdef"
	switch c := s[0]; {
	case c == '"' || c == '\\':
		return append(dst, '\\', c), s[1:]
	case c == '\n':
		return append(dst, '\\', 'n'), s[1:]
	case c == '\r':
		return append(dst, '\\', 'r'), s[1:]
	case c == '\t':
		return append(dst, '\\', 't'), s[1:]
	case c < 0x20:
		return append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15]), s[1:]
	}
	n := 1
	for n < len(s) && s[n] >= utf8.RuneSelf {
		n++
	}
	if utf8.Valid(s[:n]) {
		return append(dst, s[:n]...), s[n:]
	}
	for _, r := range string(s[:n]) {
		dst = utf8.AppendRune(dst, r)
	}
	return dst, s[n:]
}
