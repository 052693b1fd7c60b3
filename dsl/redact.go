package dsl

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// redactor replaces environment values with ${NAME} in messages, logs and explanations, since
// any of them may be a secret. Configs and expressions keep their source text (see
// spec.Value.Shown). Other text has many origins, so it is searched for each value.
//
// Replacements are sorted longest first, so a whole expression precedes the values in it.
type redactor []replacement

type replacement struct{ text, shown string }

// minRedactedLen is the minimum length at which a value is replaced wherever it forms a word.
// Shorter values match by chance, so they are replaced only in quotes.
const minRedactedLen = 4

// conceal registers a scalar and its variables for redaction. Defaults are in the file anyway.
func (f *file) conceal(t *tree) {
	for _, v := range t.variables {
		if v.set {
			f.hidden.add(v.value, "${"+v.name+"}")
			f.hidden.add(t.text, t.source)
		}
	}
}

// concealSecret registers a scalar of a secret field. Unless it is just one variable, what the file
// says is secret too.
func (f *file) concealSecret(t *tree) {
	if t.shape != isScalar || len(t.text) < minRedactedLen || t.isOneVariable() {
		return
	}
	f.hidden = slices.DeleteFunc(f.hidden, func(r replacement) bool { return r.shown == t.source })
	f.hidden.add(t.text, "***")
}

func (t *tree) isOneVariable() bool {
	return len(t.variables) == 1 && t.source == "${"+t.variables[0].name+"}"
}

// straySecret reports an entry beside secrets that has no value, without quoting it. After a slip in the
// YAML, such as a missing space, the secret itself is the key.
func (f *file) straySecret(m member, what string) bool {
	if m.value.shape != isNull {
		return false
	}
	f.errorf(m.pos, "unknown-key", "%s has a key without a value here, which is not shown since it may be a secret", what).Hint =
		"write key: value with a space after the colon, and put URLs and secrets in quotes"
	return true
}

var (
	// urlPassword finds the password of a URL, wherever a slip has put it.
	urlPassword = regexp.MustCompile(`(\w://[^\s:/@]*:)[^\s$][^\s]*@`)
	// secretKey matches text that ends where a secret is likely to begin.
	secretKey = regexp.MustCompile(`(?i)(token|secret|password|authorization|key)["']?: *$`)
)

func (h *redactor) add(text, shown string) {
	if text == "" || text == shown {
		return
	}
	quoted := strconv.Quote(text)
	for _, form := range []string{text, quoted[1 : len(quoted)-1]} {
		at, found := slices.BinarySearchFunc(*h, form, func(r replacement, form string) int {
			return cmp.Or(len(form)-len(r.text), strings.Compare(r.text, form))
		})
		if !found {
			*h = slices.Insert(*h, at, replacement{form, shown})
		}
	}
}

// hide redacts text. Values shorter than least are replaced only in quotes.
func (h redactor) hide(text string, least int) string {
	for _, r := range h {
		if !strings.Contains(text, r.text) {
			continue
		}
		var b strings.Builder
		rest := text
		for {
			at := strings.Index(rest, r.text)
			if at < 0 {
				break
			}
			end := at + len(r.text)
			before, after := text[:len(text)-len(rest)+at], rest[end:]
			if r.standsAlone(before, after, least) {
				b.WriteString(rest[:at] + r.shown)
			} else {
				b.WriteString(rest[:end])
			}
			rest = after
		}
		text = b.String() + rest
	}
	return text
}

// standsAlone reports whether the match between before and after is not part of a longer word.
func (r replacement) standsAlone(before, after string, least int) bool {
	last, _ := utf8.DecodeLastRuneInString(before)
	next, _ := utf8.DecodeRuneInString(after)
	if len(r.text) < least || r.text == "true" || r.text == "false" {
		return last == next && (last == '"' || last == '\'' || last == '`')
	}
	first, _ := utf8.DecodeRuneInString(r.text)
	final, _ := utf8.DecodeLastRuneInString(r.text)
	return !(inWord(last) && inWord(first)) && !(inWord(final) && inWord(next))
}

// Hide replaces the values of the pipeline's environment variables in text with ${NAME}. Every
// message and log line about the pipeline must pass through it.
func (g *Graph) Hide(text string) string {
	return g.files.extend(g.hidden, text).hide(text, minRedactedLen)
}
