package expr

import (
	"encoding/binary"
	"errors"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/text/scalar"
)

var stringFunctions = []builtin{
	{
		Function: Function{Name: "len", Category: "strings",
			Doc:      "The number of characters (Unicode code points) in a string, bytes in `bytes`, elements in an array or JSON array, or members in a JSON object.",
			Errors:   "a JSON value that is a number or a boolean",
			Examples: []Example{{`len("héllo")`, "5"}, {`len(fromJSON("[1, 2]"))`, "2"}}},
		overloads: []overload{
			{params: []param{p("s", kString)}, result: typ{kind: kInt}, fn: fn1[string, int64](runeLen)},
			{params: []param{p("b", kBytes)}, result: typ{kind: kInt}, fn: fn1[string, int64](byteLen)},
			{params: []param{p("j", kJSON)}, result: typ{kInt, true}, fails: true, fn: fn1[string, int64](jsonLen)},
		},
	},
	{
		Function: Function{Name: "lower", Category: "strings", Doc: "Lower case, character by character.",
			Examples: []Example{{`lower("ÄB")`, `"äb"`}}},
		overloads: []overload{{params: []param{p("s", kString)}, result: typ{kind: kString}, fn: text1[string](lower)}},
	},
	{
		Function: Function{Name: "upper", Category: "strings", Doc: "Upper case, character by character.",
			Examples: []Example{{`upper("äb")`, `"ÄB"`}}},
		overloads: []overload{{params: []param{p("s", kString)}, result: typ{kind: kString}, fn: text1[string](upper)}},
	},
	{
		Function: Function{Name: "trim", Category: "strings", Doc: "Removes white space, or the characters in `chars`, from both ends.",
			Examples: []Example{{`trim("  a ")`, `"a"`}, {`trim("[a]", "[]")`, `"a"`}}},
		overloads: []overload{
			{params: []param{p("s", kString)}, result: typ{kind: kString}, fn: fn1[string, string](trimSpace)},
			{params: []param{p("s", kString), p("chars", kString)}, result: typ{kind: kString}, fn: fn2[string, string, string](trimChars),
				weight: func([]node) weight { return func(args []value) int { return len(args[1].s) } }},
		},
	},
	{
		Function: Function{Name: "trimPrefix", Category: "strings", Doc: "Removes `prefix` if the string starts with it.",
			Examples: []Example{{`trimPrefix("www.a.org", "www.")`, `"a.org"`}}},
		overloads: []overload{{params: []param{p("s", kString), p("prefix", kString)}, result: typ{kind: kString}, fn: fn2[string, string, string](trimPrefix)}},
	},
	{
		Function: Function{Name: "trimSuffix", Category: "strings", Doc: "Removes `suffix` if the string ends with it.",
			Examples: []Example{{`trimSuffix("a.log", ".log")`, `"a"`}}},
		overloads: []overload{{params: []param{p("s", kString), p("suffix", kString)}, result: typ{kind: kString}, fn: fn2[string, string, string](trimSuffix)}},
	},
	{
		Function: Function{Name: "hasPrefix", Category: "strings", Doc: "The same as `s startsWith prefix`.",
			Examples: []Example{{`hasPrefix("abc", "ab")`, "true"}}},
		overloads: []overload{{params: []param{p("s", kString), p("prefix", kString)}, result: typ{kind: kBool}, fn: fn2[string, string, uint8](startsWith)}},
	},
	{
		Function: Function{Name: "hasSuffix", Category: "strings", Doc: "The same as `s endsWith suffix`.",
			Examples: []Example{{`hasSuffix("abc", "bc")`, "true"}}},
		overloads: []overload{{params: []param{p("s", kString), p("suffix", kString)}, result: typ{kind: kBool}, fn: fn2[string, string, uint8](endsWith)}},
	},
	{
		Function: Function{Name: "replace", Category: "strings", Doc: "Replaces every `old` with `new`. An empty `old` matches between all characters.",
			Errors:   "a result longer than 1 MiB",
			Examples: []Example{{`replace("a-b-c", "-", "+")`, `"a+b+c"`}}},
		overloads: []overload{{params: []param{p("s", kString), p("old", kString), p("new", kString)}, result: typ{kind: kString}, fails: true, fn: text3[string, string, string](replace)}},
	},
	{
		Function: Function{Name: "repeat", Category: "strings", Doc: "The string `n` times.",
			Errors:   "a negative `n`, a result longer than 1 MiB",
			Examples: []Example{{`repeat("ab", 3)`, `"ababab"`}}},
		overloads: []overload{{params: []param{p("s", kString), p("n", kInt)}, result: typ{kind: kString}, fails: true, fn: text2[string, int64](repeat)}},
	},
	{
		Function: Function{Name: "indexOf", Category: "strings", Doc: "Position of the first `sub`, in characters from 0; -1 if there is none.",
			Examples: []Example{{`indexOf("héllo", "l")`, "2"}, {`indexOf("abc", "x")`, "-1"}}},
		overloads: []overload{{params: []param{p("s", kString), p("sub", kString)}, result: typ{kind: kInt}, fn: fn2[string, string, int64](indexOf)}},
	},
	{
		Function: Function{Name: "lastIndexOf", Category: "strings", Doc: "Position of the last `sub`, in characters from 0; -1 if there is none.",
			Examples: []Example{{`lastIndexOf("a/b/c", "/")`, "3"}}},
		overloads: []overload{{params: []param{p("s", kString), p("sub", kString)}, result: typ{kind: kInt}, fn: fn2[string, string, int64](lastIndexOf)}},
	},
	{
		Function: Function{Name: "substr", Category: "strings", Doc: "Up to `n` characters starting at `from`, which counts from 0, or from the end if negative. The range is clipped to the string. Without `n`, the rest of the string.",
			Examples: []Example{{`substr("héllo", 1, 3)`, `"éll"`}, {`substr("abc", -2)`, `"bc"`}, {`substr("abc", 5)`, `""`}}},
		overloads: []overload{
			{params: []param{p("s", kString), p("from", kInt)}, result: typ{kind: kString}, fn: fn2[string, int64, string](substrFrom)},
			{params: []param{p("s", kString), p("from", kInt), p("n", kInt)}, result: typ{kind: kString}, fn: fn3[string, int64, int64, string](substr)},
		},
	},
	{
		Function: Function{Name: "concat", Category: "strings", Signatures: []string{"concat(s string, ...) string"},
			Doc: "All arguments joined, the same as `+`.", Errors: "a result longer than 1 MiB",
			Examples: []Example{{`concat("a", "b", "c")`, `"abc"`}}},
		special: checkConcat,
	},
	{
		Function: Function{Name: "hash", Category: "strings", Doc: "A 63-bit hash, never negative and the same in every version: XXH3-64 with its highest bit cleared. `hash(user) % 100 < 5` is a stable sample of five percent.",
			Examples: []Example{{`hash("millrace") == hash("millrace")`, "true"}, {`hash("") >= 0`, "true"}}},
		overloads: []overload{
			{params: []param{p("s", kString)}, result: typ{kind: kInt}, fn: fn1[string, int64](hash)},
			{params: []param{p("b", kBytes)}, result: typ{kind: kInt}, fn: fn1[string, int64](hash)},
		},
	},
}

func runeLen(s string) (int64, error) { return runeCount(s), nil }
func byteLen(s string) (int64, error) { return int64(len(s)), nil }

const (
	eachByte = 0x0101010101010101
	highBits = 0x80 * eachByte
)

// asciiPrefix returns how many bytes at the start of s are ASCII, rounded down to a multiple of eight.
func asciiPrefix(s string) (n int) {
	for b := scalar.Text(s); len(b) >= 8 && binary.LittleEndian.Uint64(b)&highBits == 0; b = b[8:] {
		n += 8
	}
	return n
}

func runeCount(s string) int64 {
	n := asciiPrefix(s)
	return int64(n + utf8.RuneCountInString(s[n:]))
}

// letterCase is lower or upper case.
type letterCase struct {
	first byte // of the 26 letters of ASCII that change, each by one bit
	of    func(rune) rune
	short func() *[shortRunes]rune // of for the characters of up to two bytes, such as Greek and Cyrillic ones
}

const shortRunes = 0x800

var lowerCase, upperCase = newLetterCase('A', unicode.ToLower), newLetterCase('a', unicode.ToUpper)

func newLetterCase(first byte, of func(rune) rune) *letterCase {
	return &letterCase{first, of, sync.OnceValue(func() *[shortRunes]rune {
		var table [shortRunes]rune
		for r := range table {
			table[r] = of(rune(r))
		}
		return &table
	})}
}

func lower(dst []byte, s string) ([]byte, error) { return lowerCase.append(dst, s), nil }
func upper(dst []byte, s string) ([]byte, error) { return upperCase.append(dst, s), nil }

// append appends s with every character in that case.
func (c *letterCase) append(dst []byte, s string) []byte {
	skip := asciiPrefix(s)
	from, beyond := eachByte*uint64(0x80-c.first), eachByte*uint64(0x80-c.first-26)
	for i := 0; i < skip; i += 8 {
		w := binary.LittleEndian.Uint64(scalar.Text(s[i:]))
		letters := (w + from) &^ (w + beyond) & highBits
		dst = binary.LittleEndian.AppendUint64(dst, w^letters>>2)
	}
	short := c.short()
	for _, r := range s[skip:] {
		if r < shortRunes {
			r = short[r]
		} else {
			r = c.of(r)
		}
		dst = utf8.AppendRune(dst, r)
	}
	return dst
}

func trimSpace(s string) (string, error)          { return strings.TrimSpace(s), nil }
func trimChars(s, chars string) (string, error)   { return strings.Trim(s, chars), nil }
func trimPrefix(s, prefix string) (string, error) { return strings.TrimPrefix(s, prefix), nil }
func trimSuffix(s, suffix string) (string, error) { return strings.TrimSuffix(s, suffix), nil }

func startsWith(s, prefix string) (uint8, error) {
	return uint8(b2i(strings.HasPrefix(s, prefix))), nil
}
func endsWith(s, suffix string) (uint8, error) { return uint8(b2i(strings.HasSuffix(s, suffix))), nil }
func contains(s, sub string) (uint8, error)    { return uint8(b2i(strings.Contains(s, sub))), nil }

var (
	errTooLong  = errors.New(msgTooLong)
	errNegative = errors.New("repeat: a negative number of times")
)

func replace(dst []byte, s, old, sub string) ([]byte, error) {
	n := strings.Count(s, old)
	if len(s)+n*(len(sub)-len(old)) > MaxValueBytes {
		return nil, errTooLong
	}
	for ; n > 0; n-- {
		at := 0
		if old == "" {
			// Before each character and at the end, as strings.Replace does.
			dst = append(dst, sub...)
			_, at = utf8.DecodeRuneInString(s)
			dst, s = append(dst, s[:at]...), s[at:]
			continue
		}
		at = strings.Index(s, old)
		dst, s = append(append(dst, s[:at]...), sub...), s[at+len(old):]
	}
	return append(dst, s...), nil
}

func repeat(dst []byte, s string, n int64) ([]byte, error) {
	if n < 0 {
		return nil, errNegative
	}
	if len(s) == 0 {
		return dst, nil
	}
	if n > MaxValueBytes/int64(len(s)) {
		return nil, errTooLong
	}
	for ; n > 0; n-- {
		dst = append(dst, s...)
	}
	return dst, nil
}

func indexOf(s, sub string) (int64, error)     { return runeIndex(s, strings.Index(s, sub)), nil }
func lastIndexOf(s, sub string) (int64, error) { return runeIndex(s, strings.LastIndex(s, sub)), nil }

// runeIndex converts a byte position to a rune position, or -1 if it is negative.
func runeIndex(s string, at int) int64 {
	if at < 0 {
		return -1
	}
	return runeCount(s[:at])
}

func substrFrom(s string, from int64) (string, error) {
	return substr(s, from, int64(len(s)))
}

func substr(s string, from, n int64) (string, error) {
	if n <= 0 {
		return "", nil
	}
	if from < 0 {
		from = max(0, from+runeCount(s))
	}
	start := runeOffset(s, from)
	s = s[start:]
	return s[:runeOffset(s, n)], nil
}

// runeOffset returns the byte position of rune n, or the end.
func runeOffset(s string, n int64) int {
	if n >= int64(len(s)) {
		return len(s)
	}
	skip := asciiPrefix(s[:n])
	n -= int64(skip)
	for at := range s[skip:] {
		if n == 0 {
			return skip + at
		}
		n--
	}
	return len(s)
}

func hash(s string) (int64, error) { return int64(xxh3.HashString(s) &^ (1 << 63)), nil }
