package syntax

import (
	"fmt"
	"strings"
	"unicode"
)

type tokenKind uint8

const (
	endToken tokenKind = iota
	// badToken ends the tokens in place of endToken, so that a fault before it is reported first.
	badToken
	wordToken
	quotedToken // a name in double quotes or backticks
	stringToken
	numberToken
	boolToken // the value of a variable
	parameterToken
	operatorToken
	punctuationToken
)

const (
	operatorRunes = "+-*/<>=~!@#%^&|?"
	endOfText     = -1
)

type token struct {
	Span
	kind  tokenKind
	key   string // a word in lower case, an operator or punctuation; empty for all that is data
	text  string // a name or a value
	shown string // text with its variables unexpanded, if it has any
	close int    // of an opening parenthesis: the index of the closing one, or 0
}

// A lexer splits a query into tokens.
type lexer struct {
	text          []rune
	at            int
	expand        func(string) (string, error)
	expandedBytes int
	client        bool // see ParseWith
}

// all returns the tokens. The last is an endToken, or a badToken if there is an error.
func (l *lexer) all() ([]token, *Error) {
	var tokens []token
	var open []int
	end := 0
	err := catch(func() {
		for t := l.next(); t.kind != endToken; t = l.next() {
			if t.key == "(" {
				open = append(open, len(tokens))
				limitDepth(t.Span, len(open)) // the parser looks ahead through all of them at each level
			} else if last := len(open) - 1; t.key == ")" && last >= 0 {
				tokens[open[last]].close = len(tokens)
				open = open[:last]
			}
			tokens, end = append(tokens, t), t.To
		}
	})
	if err != nil {
		return append(tokens, token{Span: err.Span, kind: badToken}), err
	}
	return append(tokens, token{Span: Span{end, end}}), nil
}

func (l *lexer) next() token {
	l.skipSpace()
	from := l.at
	t := l.scan()
	t.Span = Span{from, l.at}
	if t.kind == stringToken || t.kind == quotedToken {
		l.substitute(&t)
	}
	if t.kind == quotedToken && t.text == "" {
		fail(t.Span, "a name cannot be empty", "text takes single quotes: ''")
	}
	return t
}

func (l *lexer) scan() token {
	r := l.peek(0)
	switch {
	case r == endOfText:
		return token{}
	case r == '\'':
		return l.string(false)
	case r == '"' || r == '`':
		return token{kind: quotedToken, text: l.quoted(false)}
	case l.has("${"):
		return l.variable()
	case r == '$':
		return l.dollarString()
	case isDigit(r) || r == '.' && isDigit(l.peek(1)):
		return l.number()
	case isLetter(r):
		return l.word()
	case strings.ContainsRune(operatorRunes, r):
		return l.operator()
	case l.skip("::"):
		return token{kind: punctuationToken, key: "::"}
	case !strings.ContainsRune("()[],.;:", r):
		fail(Span{l.at, l.at + 1}, fmt.Sprintf("unexpected character %#U", r), characterHint(r))
	}
	l.at++
	return token{kind: punctuationToken, key: string(r)}
}

// word reads a name, a keyword, or a string with a prefix.
func (l *lexer) word() token {
	from := l.at
	for inWord(l.peek(0)) || l.has("$") && !l.has("${") {
		l.at++
	}
	text := string(l.text[from:l.at])
	key := strings.ToLower(text)
	switch {
	case (key == "e" || key == "n") && l.has("'"):
		return l.string(key == "e")
	case (key == "b" || key == "x") && l.has("'"):
		refuse(Span{from, l.at + 1}, "a bit string", "write an integer, such as 0b101 or 0xFF")
	case key == "u" && (l.has("&'") || l.has(`&"`)):
		refuse(Span{from, l.at + 1}, "U&", `write the character itself, or E'\u00e9'`)
	}
	return token{kind: wordToken, key: key, text: text}
}

// operator reads the longest operator. A sign after it begins the operand, as in a<-1.
func (l *lexer) operator() token {
	from := l.at
	l.at++
	for strings.ContainsRune(operatorRunes, l.peek(0)) && !l.has("--") && !l.has("/*") {
		sign := l.has("+") || l.has("-") && !l.has("->") && l.peek(-1) != '#'
		if sign {
			break
		}
		l.at++
	}
	key := string(l.text[from:l.at])
	if key == "!=" {
		key = "<>"
	}
	return token{kind: operatorToken, key: key}
}

// skipSpace skips white space and comments.
func (l *lexer) skipSpace() {
	for {
		switch {
		case isSpace(l.peek(0)):
			l.at++
		case l.has("--"):
			l.take(func(r rune) bool { return r != '\n' && r != '\r' })
		case l.skip("/*"):
			l.skipComment()
		default:
			return
		}
	}
}

func (l *lexer) skipComment() {
	open := Span{l.at - 2, l.at}
	for depth := 1; depth > 0; {
		switch {
		case l.peek(0) == endOfText:
			fail(open, "this comment is not closed", "comments nest, so each /* needs a */")
		case l.skip("/*"):
			depth++
		case l.skip("*/"):
			depth--
		default:
			l.at++
		}
	}
}

func (l *lexer) peek(n int) rune {
	if i := l.at + n; i >= 0 && i < len(l.text) {
		return l.text[i]
	}
	return endOfText
}

func (l *lexer) has(prefix string) bool {
	n := 0
	for _, r := range prefix {
		if l.peek(n) != r {
			return false
		}
		n++
	}
	return true
}

func (l *lexer) skip(prefix string) bool {
	if !l.has(prefix) {
		return false
	}
	l.at += len([]rune(prefix))
	return true
}

func (l *lexer) take(while func(rune) bool) string {
	from := l.at
	for l.at < len(l.text) && while(l.text[l.at]) {
		l.at++
	}
	return string(l.text[from:l.at])
}

// isSpace includes what comes along invisibly with pasted text: no-break and zero-width spaces, and the byte order mark.
func isSpace(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' || r == '\u200B' }

func isDigit(r rune) bool { return '0' <= r && r <= '9' }

func isLetter(r rune) bool { return r == '_' || unicode.IsLetter(r) }

func inWord(r rune) bool { return isLetter(r) || unicode.IsNumber(r) || unicode.IsMark(r) }
