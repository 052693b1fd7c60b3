package jsonscan

import "unicode/utf8"

// ValidEnd returns the index after the value at p, or 0 if it is not strictly valid JSON in UTF-8,
// or is nested more than MaxDepth levels deep. It does not check what follows the value.
func ValidEnd(v []byte, p int) int { return validValue(v, p, MaxDepth) }

func validValue(v []byte, p, depth int) int {
	if p >= len(v) {
		return 0
	}
	switch v[p] {
	case '"':
		return validString(v, p+1)
	case '{':
		return validItems(v, p+1, '}', depth)
	case '[':
		return validItems(v, p+1, ']', depth)
	case 't':
		return Literal(v, p, "true")
	case 'f':
		return Literal(v, p, "false")
	case 'n':
		return Literal(v, p, "null")
	}
	return validNumber(v, p)
}

// Literal returns the index after text if it is at p, and otherwise 0.
func Literal(v []byte, p int, text string) int {
	if len(v)-p >= len(text) && string(v[p:p+len(text)]) == text {
		return p + len(text)
	}
	return 0
}

// validItems checks the members or elements that start at p, and their closing bracket.
func validItems(v []byte, p int, closing byte, depth int) int {
	if depth == 0 {
		return 0
	}
	if p = SkipSpace(v, p); is(v, p, closing) {
		return p + 1
	}
	for {
		if closing == '}' {
			if p = validKey(v, p); p == 0 {
				return 0
			}
		}
		if p = validValue(v, p, depth-1); p == 0 {
			return 0
		}
		if p = SkipSpace(v, p); is(v, p, closing) {
			return p + 1
		}
		if !is(v, p, ',') {
			return 0
		}
		p = SkipSpace(v, p+1)
	}
}

// validKey checks a key with its colon, and returns the value's index.
func validKey(v []byte, p int) int {
	if !is(v, p, '"') {
		return 0
	}
	if p = validString(v, p+1); p == 0 {
		return 0
	}
	if p = SkipSpace(v, p); !is(v, p, ':') {
		return 0
	}
	return SkipSpace(v, p+1)
}

func validString(v []byte, p int) int {
	for p = PlainEnd(v, p); p < len(v); {
		switch c := v[p]; {
		case c == '"':
			return p + 1
		case c == '\\':
			var char [utf8.UTFMax]byte
			_, end, err := Escape(char[:0], v, p+1)
			if err != nil {
				return 0
			}
			p = end
		case c >= utf8.RuneSelf:
			_, n := utf8.DecodeRune(v[p:])
			if n == 1 {
				return 0
			}
			p += n
		case c < 0x20:
			return 0
		default:
			p = PlainEnd(v, p)
		}
	}
	return 0
}

func validNumber(v []byte, p int) int {
	if v[p] == '-' {
		p++
	}
	if is(v, p, '0') {
		p++
	} else if p = someDigits(v, p); p == 0 {
		return 0
	}
	if is(v, p, '.') {
		if p = someDigits(v, p+1); p == 0 {
			return 0
		}
	}
	if !is(v, p, 'e') && !is(v, p, 'E') {
		return p
	}
	if p++; is(v, p, '+') || is(v, p, '-') {
		p++
	}
	return someDigits(v, p)
}

// someDigits is SkipDigits, but returns 0 if there are none.
func someDigits(v []byte, p int) int {
	if end := SkipDigits(v, p); end > p {
		return end
	}
	return 0
}

func is(v []byte, p int, c byte) bool { return p < len(v) && v[p] == c }
