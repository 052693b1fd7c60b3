package syntax

import (
	"strings"
	"unicode/utf8"
)

// maxQuoteRunes keeps a message that quotes the query on one line.
const maxQuoteRunes = 60

// A Statement is a parsed query.
type Statement struct {
	Text   string
	Query  *Query
	Inputs []*Source // every Source that names no CTE, in the order of Text
}

// Parse parses one query. Its error is an *Error. Parts of the tree can be shared, so callers must not modify it.
//
// expand gets the text of each token that has a ${…}, without quotes, and substitutes the variables. What it returns is never
// read as SQL. If expand is nil, ${ is plain text.
func Parse(text string, expand func(raw string) (string, error)) (*Statement, error) {
	return parse(text, lexer{expand: expand}, nil)
}

func parse(text string, l lexer, parameters []*Parameter) (*Statement, error) {
	s := &Statement{Text: text}
	if len(text) > maxBytes {
		return nil, Errorf(Span{0, 1}, "too-large", "the query is longer than %d bytes", maxBytes).
			WithHint("put a long list of values into a file, and join that")
	}
	p := newParser(s, l, parameters)
	if err := catch(p.parse); err != nil {
		return nil, err
	}
	return s, nil
}

// Quote returns the text of a span for a message: on one line, and shortened.
func (s *Statement) Quote(at Span) string {
	var quote []rune
	i, gap := -1, false
	for _, r := range s.Text {
		i++
		switch {
		case i < at.From:
		case i >= at.To:
			return string(quote)
		case isSpace(r):
			gap = len(quote) > 0
		case len(quote) >= maxQuoteRunes:
			return string(quote) + "…"
		default:
			if gap {
				quote = append(quote, ' ')
			}
			quote, gap = append(quote, r), false
		}
	}
	return string(quote)
}

// IsQuery reports whether text begins with SELECT or WITH and white space, after any comments and parentheses.
// That tells a query from the name of a topic or file.
func IsQuery(text string) bool {
	l := lexer{text: []rune(text)}
	var first token
	err := catch(func() {
		first = l.next()
		for first.key == "(" {
			first = l.next()
		}
	})
	return err == nil && (first.key == "select" || first.key == "with") && isSpace(l.peek(0))
}

// parse fills in the statement.
func (p *parser) parse() {
	p.requireUTF8()
	if p.peek(0).kind == endToken {
		fail(p.here(), "the query is empty", "write SELECT … FROM …")
	}
	p.statement.Query = p.query()
	ended := false
	for p.accept(";") {
		ended = true
	}
	switch {
	case p.peek(0).kind == endToken:
		new(measure).query(p.statement.Query, 1)
	case ended:
		refuse(p.here(), "a second statement", "write one query; WITH gives names to its steps")
	default:
		p.unexpected("the end of the query")
	}
}

func (p *parser) requireUTF8() {
	text, n := p.statement.Text, 0
	for i, r := range text {
		if r == 0 || r == utf8.RuneError && !strings.HasPrefix(text[i:], "\uFFFD") {
			fail(Span{n, n + 1}, "the query is not UTF-8 text", "save it as UTF-8")
		}
		n++
	}
}
