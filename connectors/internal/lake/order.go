package lake

import (
	"slices"
	"strings"
)

// SortByName sorts files in the order in which they are read: numbers in their names count as numbers, so
// hour=2 precedes hour=10. IDs that ascend with time, such as those of our own sinks, keep their order.
func SortByName[T any](files []T, name func(T) string) {
	type keyed struct {
		key  string
		file T
	}
	all := make([]keyed, len(files))
	for i, f := range files {
		all[i] = keyed{sortKey(name(f)), f}
	}
	slices.SortStableFunc(all, func(a, b keyed) int { return strings.Compare(a.key, b.key) })
	for i, k := range all {
		files[i] = k.file
	}
}

// sortKey puts its length before each number. The name itself decides between 7 and 07.
func sortKey(name string) string {
	key := make([]byte, 0, 2*len(name)+16)
	for rest := name; rest != ""; {
		n := idLength(rest)
		if n > 0 {
			key, rest = appendNumber(key, rest[:n]), rest[n:]
			continue
		}
		n = max(1, leading(rest, isAlphanumeric))
		for word := rest[:n]; word != ""; {
			if digits := leading(word, isDigit); digits > 0 {
				key, word = appendNumber(key, word[:digits]), word[digits:]
			} else {
				key, word = append(key, word[0]), word[1:]
			}
		}
		rest = rest[n:]
	}
	return string(append(append(key, 0), name...))
}

func appendNumber(key []byte, digits string) []byte {
	digits = strings.TrimLeft(digits, "0")
	return append(append(key, '0', byte(min(len(digits), 255))), digits...)
}

// idLength returns the length of the UUID, hexadecimal number or ULID that text begins with, or 0. Each is one
// number, although only some of its digits are decimal.
func idLength(text string) int {
	const uuid, ulid = 36, 26
	switch word := leading(text, isAlphanumeric); {
	case len(text) >= uuid && text[8] == '-' && text[23] == '-' && leading(text, func(c byte) bool { return isHex(c) || c == '-' }) >= uuid && strings.Count(text[:uuid], "-") == 4:
		return uuid
	case word >= 8 && leading(text, isHex) == word, word == ulid && text[0] == '0':
		return word
	}
	return 0
}

// leading counts the bytes at the start of text that are of a class.
func leading(text string, is func(byte) bool) (n int) {
	for n < len(text) && is(text[n]) {
		n++
	}
	return n
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isHex(c byte) bool { return isDigit(c) || 'a' <= c|0x20 && c|0x20 <= 'f' }

func isAlphanumeric(c byte) bool { return isDigit(c) || 'a' <= c|0x20 && c|0x20 <= 'z' }
