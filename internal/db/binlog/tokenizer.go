package binlog

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// The bits of sql_mode.
const (
	modeANSIQuotes  = 1 << 2
	modeBrackets    = 1 << 10 // MariaDB's MSSQL
	modeNoBackslash = 1 << 20
	modeStrict      = 1<<21 | 1<<22
	modeEmptyIsNull = 1 << 32 // MariaDB's
)

type tokenKind uint8

const (
	endToken    tokenKind = iota
	wordToken             // a keyword, a number or a name
	nameToken             // quoted, or after a dot
	stringToken           // without its text
	signToken
)

// tokenizer splits a statement that the server has accepted. It need not find mistakes.
type tokenizer struct {
	rest    string
	mode    uint64
	charset Charset
	mariaDB bool

	kind       tokenKind // of the current token
	text       string
	literal    string // what is between the quotes of a stringToken
	depth      int    // of the parentheses that have been passed
	executable bool   // within /*! */
}

// is reports whether the current token is one of some keywords or signs.
func (t *tokenizer) is(words ...string) bool {
	return (t.kind == wordToken || t.kind == signToken) && slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(w, t.text) })
}

// accept passes a sequence of keywords or signs, if all of it follows.
func (t *tokenizer) accept(sequence ...string) bool {
	ahead := *t
	for _, word := range sequence {
		if !ahead.is(word) {
			return false
		}
		ahead.next()
	}
	*t = ahead
	return true
}

// skip passes any of some keywords.
func (t *tokenizer) skip(words ...string) {
	for t.is(words...) {
		t.next()
	}
}

// reached reports whether the tokenizer is at the end, or at one of some words outside parentheses.
func (t *tokenizer) reached(words ...string) bool {
	return t.kind == endToken || t.depth == 0 && t.is(words...)
}

// seek advances until it has reached one of some words, and reports whether there is one.
func (t *tokenizer) seek(words ...string) bool {
	for !t.reached(words...) {
		t.next()
	}
	return t.kind != endToken
}

// next passes the current token, and returns its text.
func (t *tokenizer) next() string {
	passed, afterDot := t.text, t.is(".")
	if t.is("(") {
		t.depth++
	} else if t.is(")") {
		t.depth--
	}
	for t.skipSpace() {
	}
	if t.rest == "" {
		t.kind, t.text = endToken, ""
		return passed
	}
	switch first, size := t.rest[:1], t.wordSize(); {
	case first == "`", first == `"` && t.mode&modeANSIQuotes != 0:
		t.kind, t.text = nameToken, strings.ReplaceAll(t.quoted(first[0], false), first+first, first)
	case first == "[" && t.mariaDB && t.mode&modeBrackets != 0:
		t.kind, t.text = nameToken, strings.ReplaceAll(t.quoted(']', false), "]]", "]")
	case first == "'", first == `"`:
		t.literal = t.quoted(first[0], t.mode&modeNoBackslash == 0)
		t.kind, t.text = stringToken, ""
	case size == 0:
		t.kind = signToken
		t.text = first
		t.rest = t.rest[1:]
	case afterDot:
		t.kind = nameToken
		t.text = t.rest[:size]
		t.rest = t.rest[size:]
	default:
		t.kind = wordToken
		t.text = t.rest[:size]
		t.rest = t.rest[size:]
	}
	return passed
}

// skipSpace passes a space or a comment, if one follows. The server logs an executable comment that it has not
// executed as an ordinary one, so versions need no comparing.
func (t *tokenizer) skipSpace() bool {
	begins := func(prefix string) bool { return strings.HasPrefix(t.rest, prefix) }
	switch {
	case t.rest != "" && t.rest[0] <= ' ':
		t.rest = t.rest[1:]
	case begins("#"), begins("--") && (len(t.rest) == 2 || t.rest[2] <= ' '):
		_, t.rest, _ = strings.Cut(t.rest, "\n")
	case begins("/*!"), begins("/*M!") && t.mariaDB:
		_, t.rest, _ = strings.Cut(t.rest, "!")
		t.rest, t.executable = strings.TrimLeft(t.rest, "0123456789"), true
	case begins("/*"):
		_, t.rest, _ = strings.Cut(t.rest[2:], "*/")
	case begins("*/") && t.executable:
		t.rest, t.executable = t.rest[2:], false
	default:
		return false
	}
	return true
}

func (t *tokenizer) wordSize() int {
	for i := 0; i < len(t.rest); i++ {
		switch b := t.rest[i]; {
		case t.charset.leads(b):
			i++
		case b >= utf8.RuneSelf, 'a' <= b && b <= 'z', 'A' <= b && b <= 'Z', '0' <= b && b <= '9', b == '_', b == '$':
		default:
			return i
		}
	}
	return len(t.rest)
}

// quoted passes a token up to its closing quote, and returns what is between the quotes.
func (t *tokenizer) quoted(quote byte, escapes bool) string {
	text := t.rest[1:]
	for i := 0; i < len(text); i++ {
		switch b := text[i]; {
		case t.charset.leads(b), b == '\\' && escapes, b == quote && i+1 < len(text) && text[i+1] == quote:
			i++
		case b == quote:
			t.rest = text[i+1:]
			return text[:i]
		}
	}
	t.rest = ""
	return text
}
