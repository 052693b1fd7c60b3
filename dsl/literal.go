package dsl

import (
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// In an expression, an environment value is data, never code. Inside a string literal it is
// escaped, preserving quotes and backslashes. Elsewhere it must be a number, true or false;
// anything else would allow injection.

// literals substitutes an expression's variables as literals.
func (f *file) literals(t *tree) {
	var q quoting
	done := 0
	t.fill(func(v variable) string {
		for _, r := range t.source[done:v.from] {
			q.next(r)
		}
		done = v.to
		if v.name == "" {
			return v.value
		}
		before, after := t.source[:v.from], t.source[v.to:]
		report := func(format, hint string) string {
			t.bad = true
			at := t.sourceAt(utf8.RuneCountInString(before))
			f.errorf(at, "environment", format, v.name).Hint = strings.ReplaceAll(hint, "NAME", v.name)
			return "0"
		}
		if q.escaped {
			return report("the backslash before the environment variable %s would change its value",
				`write \\ for a backslash, or ${{NAME}} for a literal ${NAME}`)
		}
		if q.open != 0 {
			return q.escape(v.value)
		}
		number, ok := literal(v.value)
		if !ok || partOfWord(before, after) {
			return report("outside quotes, the environment variable %s can only be a number, true or false",
				`write "${NAME}" for a string, $env["${NAME}"] for the column of that name`)
		}
		if power := strings.TrimSpace(after); number[0] == '-' && (strings.HasPrefix(power, "**") || strings.HasPrefix(power, "^")) {
			return "(" + number + ")" // -2 ** 2 is -(2 ** 2)
		}
		return number
	})
}

// literal returns value as a number or boolean literal, if it is one.
func literal(value string) (string, bool) {
	value = strings.TrimSpace(value)
	if n, err := strconv.ParseInt(value, 10, 64); err == nil {
		return strconv.FormatInt(n, 10), true
	}
	if n, err := strconv.ParseFloat(value, 64); err == nil && !math.IsInf(n, 0) && !math.IsNaN(n) && !strings.ContainsAny(value, "xX") {
		return strings.TrimPrefix(value, "+"), true
	}
	word := strings.ToLower(value)
	return word, word == "true" || word == "false"
}

// partOfWord reports whether a reference between before and after is part of a name or number.
func partOfWord(before, after string) bool {
	last, _ := utf8.DecodeLastRuneInString(before)
	next, _ := utf8.DecodeRuneInString(after)
	return inWord(last) || inWord(next) ||
		last == '.' && !strings.HasSuffix(before, "..") || next == '.' && !strings.HasPrefix(after, "..")
}

func inWord(r rune) bool { return r == '_' || r == '$' || unicode.IsLetter(r) || unicode.IsDigit(r) }

// quoting tracks whether a scan of an expression is inside a string literal.
type quoting struct {
	open    rune // the closing quote; 0 outside a string
	escaped bool // the previous rune was a backslash
}

// next consumes r and reports whether it belongs to a string, quotes included.
func (q *quoting) next(r rune) bool {
	switch {
	case q.open == 0:
		if r != '"' && r != '\'' && r != '`' {
			return false
		}
		q.open = r
	case q.escaped:
		q.escaped = false
	case r == '\\' && q.open != '`':
		q.escaped = true
	case r == q.open:
		q.open = 0
	}
	return true
}

// escape escapes value for the open string.
func (q *quoting) escape(value string) string {
	if q.open == '`' {
		return strings.ReplaceAll(value, "`", "``")
	}
	quote := string(q.open)
	return strings.NewReplacer(`\`, `\\`, quote, `\`+quote, "\n", `\n`, "\r", `\r`).Replace(value)
}
