// Package notation classifies how a value is written: 7, 007, 7.0 and "7" all differ. A query guesses a column's type
// from the notations in its sample, and has the decoder report the rows with others.
package notation

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/text/jsonscan"
)

// Set is a set of notations. One value can have several.
type Set uint64

// The notations.
const (
	Integer   Set = 1 << iota // -12
	Long                      // an integer with more digits than a float keeps
	Precise                   // a fraction that a float would print in another way
	Exponent                  // 1e3, and -0
	PointZero                 // 3.0
	Padded                    // 3.10
	Code                      // 007, +4930123456
	Comma                     // 1,249 and 3,5
	Boolean                   // true, false
	Missing                   // NA and the like
	Date                      // 2026-01-31
	Clock                     // the same with a time
	Text                      // all else
	Quoted                    // a string of JSON
	Bare                      // another scalar of JSON
	Nested                    // an object or a list of JSON
	Member                    // of an object or a row: one without a column

	firstWord
	firstPlace = firstWord << len(words)
	firstLeft  = firstPlace << MaxPlaces
	firstRight = firstLeft << months
)

// Groups of notations.
const (
	Words     = firstPlace - firstWord // one for each word that can be a boolean
	Fractions = firstLeft - firstPlace // one for each number of decimal places
	Lefts     = firstRight - firstLeft // one for each month that the 03 of 03/04/2026 could be
	Rights    = Lefts << months        // the same for its 04
	Numbers   = Integer | Long | Precise | Exponent | PointZero | Padded | Fractions
)

// MaxPlaces stands for itself and all greater numbers of decimal places.
const MaxPlaces = 12

const (
	months      = 12
	floatDigits = 15
)

var words = [...]string{"true", "false", "yes", "no", "on", "off"}

// Nulls lists the case-insensitive spellings of null in numeric, time and boolean columns. In text columns they
// could be real values.
var Nulls = []string{"null", "na", "n/a", "#n/a", "<na>", "nan", "nat", "none", `\n`}

// Has reports whether s has any of some.
func (s Set) Has(some Set) bool { return s&some != 0 }

// Within reports whether s has nothing beyond all.
func (s Set) Within(all Set) bool { return s&^all == 0 }

// Several reports whether s has more than one notation.
func (s Set) Several() bool { return s&(s-1) != 0 }

// Places returns the notation of n decimal places.
func Places(n int) Set { return firstPlace << min(n, MaxPlaces) >> 1 & Fractions }

// UpToPlaces returns the notations of 1 to n decimal places.
func UpToPlaces(n int) Set { return firstPlace<<min(n, MaxPlaces) - firstPlace }

// Of returns the notations of a field of CSV. An empty one has none.
func Of(text []byte) Set {
	if len(text) == 0 {
		return 0
	}
	start := 0
	if text[0] == '-' {
		start = 1
	}
	point := jsonscan.SkipDigits(text, start)
	if point == start || text[start] == '0' && point > start+1 {
		return ofOther(text)
	}
	switch {
	case point < len(text):
		return ofFraction(text, start, point)
	case point-start > floatDigits:
		return Integer | Long
	case start == 1 && text[1] == '0':
		return Exponent
	}
	return Integer
}

// OfJSON returns the notations of a JSON value. Those of a list tell only whether it has strings or fractions.
func OfJSON(value []byte) Set {
	switch value[0] {
	case 'n':
		return 0
	case '"':
		return Quoted | Of(value[1:max(len(value)-1, 1)])
	case '[', '{':
		if bytes.IndexByte(value, '"') >= 0 {
			return Nested | Quoted
		}
		if bytes.ContainsAny(value, ".eE") {
			return Nested | Exponent
		}
		return Nested
	}
	return Bare | Of(value)
}

// ofFraction is for text that continues after the digits from start to point.
func ofFraction(text []byte, start, point int) (s Set) {
	end := point
	if text[point] == '.' {
		end = jsonscan.SkipDigits(text, point+1)
		s = ofPlaces(text[point+1 : end])
	}
	switch {
	case end == point+1, end < len(text) && !isExponent(text[end:]):
		return ofOther(text)
	case end < len(text):
		return s | Exponent
	case end-start > floatDigits+1, text[start] == '0' && bytes.HasPrefix(text[point:], []byte(".000000")):
		return s | Precise
	}
	return s
}

func ofPlaces(digits []byte) Set {
	switch n := len(digits); {
	case n == 0 || digits[n-1] != '0':
		return Places(n)
	case n == 1:
		return firstPlace | PointZero
	default:
		return Places(n) | Padded
	}
}

func isExponent(text []byte) bool {
	digits := 1
	if len(text) > 1 && (text[1] == '+' || text[1] == '-') {
		digits = 2
	}
	return text[0]|0x20 == 'e' && digits < len(text) && jsonscan.SkipDigits(text, digits) == len(text)
}

// ofOther is for text that is no number as JSON writes them.
func ofOther(text []byte) Set {
	const dateBytes = len("2026-01-31")
	digits := jsonscan.SkipDigits(text, 0)
	switch {
	case text[0] == ' ' || text[len(text)-1] == ' ':
		return cmp.Or(Of(bytes.Trim(text, " ")), Missing)
	case digits == 4 && len(text) >= dateBytes && text[4] == '-' && text[7] == '-':
		if len(text) == dateBytes {
			return Date
		}
		return Clock
	case digits == 0 && len(text) <= len("false"):
		if s := ofWord(text); s != 0 {
			return s
		}
	case digits > 0 && digits <= 2 && digits < len(text):
		if end := jsonscan.SkipDigits(text, digits+1); end <= digits+3 && end < len(text) && text[end] == text[digits] {
			return Text | ofMonth(text[:digits], firstLeft) | ofMonth(text[digits+1:end], firstRight)
		}
	}
	if digits > 1 && text[0] == '0' || text[0] == '+' && jsonscan.SkipDigits(text, 1) > 7 {
		return Code
	}
	s := Text
	if bytes.IndexByte(text, ',') >= 0 {
		s = Comma
	}
	if mark := max(bytes.LastIndexByte(text, '.'), bytes.LastIndexByte(text, ',')); mark >= 0 {
		s |= ofPlaces(text[mark+1 : jsonscan.SkipDigits(text, mark+1)])
	}
	return s
}

func ofWord(text []byte) Set {
	if string(text) == "true" || string(text) == "false" {
		return Boolean
	}
	is := func(word string) bool { return len(word) == len(text) && bytes.EqualFold(text, []byte(word)) }
	if i := slices.IndexFunc(words[:], is); i >= 0 {
		return firstWord << i
	}
	if slices.ContainsFunc(Nulls, is) {
		return Missing
	}
	return 0
}

func ofMonth(digits []byte, first Set) Set {
	n := 0
	for _, c := range digits {
		n = 10*n + int(c-'0')
	}
	if n < 1 || n > months {
		return 0
	}
	return first << (n - 1)
}
