package expr

import (
	"errors"
	"strings"
	"unicode/utf8"
)

var (
	errLikeEscape  = errors.New("like: the escape is longer than one character")
	errLikeEnd     = errors.New("like: the pattern ends with the escape character")
	errLikePattern = errors.New("like: the pattern is longer than 1 KiB")
)

func init() {
	addBuiltins([]builtin{{
		Function: Function{Name: "like", Category: "strings",
			Doc: "Whether the whole string fits a pattern of SQL's `LIKE`, which can be computed: `%` is any text and `_` any character. " +
				"A character after `escape`, by default a backslash, stands for itself.",
			Errors:   "a pattern that ends with `escape` or is longer than 1 KiB; an `escape` of several characters",
			Examples: []Example{{`like("millrace", "m_ll%")`, "true"}, {`like("50", "5!%", "!")`, "false"}}},
		overloads: []overload{
			{params: []param{p("s", kString), p("pattern", kString)}, result: typ{kind: kBool}, fails: true, weight: likeWeight,
				fn: fn2[string, string, uint8](func(s, pattern string) (uint8, error) { return like(s, pattern, `\`) })},
			{params: []param{p("s", kString), p("pattern", kString), p("escape", kString)}, result: typ{kind: kBool}, fails: true, weight: likeWeight,
				fn: fn3[string, string, string, uint8](like)},
		},
	}})
}

func likeWeight([]node) weight { return func(args []value) int { return 1 + len(args[1].s) } }

// like returns only to the latest % after a mismatch, so it takes at most len(s) * len(pattern) steps.
func like(s, pattern, escape string) (uint8, error) {
	switch {
	case len(pattern) > MaxPatternBytes:
		return 0, errLikePattern
	case utf8.RuneCountInString(escape) > 1:
		return 0, errLikeEscape
	}
	var retryText, retryPattern string
	var literal string // the start of retryPattern, which only stands for itself; a retry begins where the text has it
	for s != "" || pattern != "" {
		if s != "" && pattern != "" && s[0] == pattern[0] && s[0] < utf8.RuneSelf && literalEnd(pattern[:1], escape) == 1 {
			s, pattern = s[1:], pattern[1:]
			continue
		}
		want, rest := cutRune(pattern)
		escaped := want == escape && want != ""
		if escaped {
			want, rest = cutRune(rest)
		}
		switch {
		case escaped && want == "":
			return 0, errLikeEnd
		case want == "%" && !escaped && rest == "":
			return triTrue, nil
		case want == "%" && !escaped:
			literal = rest[:literalEnd(rest, escape)]
			at := strings.Index(s, literal)
			if at < 0 {
				return triFalse, nil
			}
			retryText, retryPattern = s[at:], rest
			s, rest = retryText[len(literal):], rest[len(literal):]
		case want == "_" && !escaped && s != "":
			_, s = cutRune(s)
		case want != "" && strings.HasPrefix(s, want):
			s = s[len(want):]
		case retryText == "":
			return triFalse, nil
		default:
			_, retryText = cutRune(retryText)
			at := strings.Index(retryText, literal)
			if at < 0 {
				return triFalse, nil
			}
			retryText = retryText[at:]
			s, rest = retryText[len(literal):], retryPattern[len(literal):]
		}
		pattern = rest
	}
	return triTrue, nil
}

// literalEnd returns the position of a pattern's first wildcard or escape, or else its length.
func literalEnd(pattern, escape string) int {
	for i := range len(pattern) {
		if c := pattern[i]; c == '%' || c == '_' || escape != "" && c == escape[0] {
			return i
		}
	}
	return len(pattern)
}

func cutRune(s string) (first, rest string) {
	_, n := utf8.DecodeRuneInString(s)
	return s[:n], s[n:]
}
