package syntax

import (
	"maps"
	"slices"
	"strings"
)

// reserved has the words that name a column or table only in quotes, after a dot, or after AS in the select list.
var reserved = wordSet(`all and as case distinct else end except false from group having in intersect into is join limit
	not null on or order select then true union using when where with`)

// Reserved returns the words that name a column or table only in quotes.
func Reserved() []string { return slices.Sorted(maps.Keys(reserved)) }

// notAlias has the other words that can follow an expression or a table. They are an alias only after AS.
var notAlias = wordSet(`asc between collate cross desc fetch filter for full ilike inner lateral left like natural offset outer over
	qualify right window`)

// A parser reads tokens by recursive descent. It reports the first fault by panicking with an *Error, which catch returns.
type parser struct {
	statement *Statement
	tokens    []token
	bad       *Error // of the badToken
	at        int    // the next token
	depth     int

	client     bool // see ParseWith
	parameters []*Parameter

	ctes    []*CTE // those in scope, the innermost last
	windows map[*Select][]namedWindow
	uses    []windowUse      // of named windows that are not yet resolved
	written map[*Expr]string // the names of calls that the tree spells differently
}

func newParser(s *Statement, l lexer, parameters []*Parameter) *parser {
	l.text = []rune(s.Text)
	p := &parser{statement: s, client: l.client, parameters: parameters, windows: map[*Select][]namedWindow{}, written: map[*Expr]string{}}
	p.tokens, p.bad = l.all()
	return p
}

func catch(parse func()) (err *Error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case *Error:
			err = r
		default:
			panic(r)
		}
	}()
	parse()
	return nil
}

func fail(at Span, msg, hint string) {
	panic(&Error{Span: at, Rule: "sql-syntax", Msg: msg, Hint: hint})
}

func refuse(at Span, what, hint string) { panic(Unsupported(at, what, hint)) }

// enter bounds the parser's own recursion.
func (p *parser) enter() {
	p.depth++
	limitDepth(p.here(), p.depth)
}

func (p *parser) leave() { p.depth-- }

// peek returns the token n places after the next one.
func (p *parser) peek(n int) *token { return &p.tokens[max(0, min(p.at+n, len(p.tokens)-1))] }

func (p *parser) next() *token {
	p.at++
	return p.peek(-1)
}

func (p *parser) here() Span { return p.peek(0).Span }

// since returns the span from start to the last token that was read.
func (p *parser) since(start Span) Span { return Span{start.From, p.peek(-1).To} }

// is reports whether the next tokens are keys, in that order.
func (p *parser) is(keys ...string) bool {
	for i, key := range keys {
		if p.peek(i).key != key {
			return false
		}
	}
	return true
}

func (p *parser) isAny(keys ...string) bool { return slices.Contains(keys, p.peek(0).key) }

func (p *parser) accept(keys ...string) bool {
	if !p.is(keys...) {
		return false
	}
	p.at += len(keys)
	return true
}

func (p *parser) acceptAny(keys ...string) bool { return p.isAny(keys...) && p.accept(p.peek(0).key) }

func (p *parser) expect(keys ...string) {
	for _, key := range keys {
		switch {
		case p.accept(key):
		case isLetter(rune(key[0])):
			p.unexpected(strings.ToUpper(key))
		default:
			p.unexpected(`"` + key + `"`)
		}
	}
}

// list reads one or more elements with commas between them.
func list[T any](p *parser, element func() T) []T {
	all := []T{element()}
	for p.accept(",") {
		all = append(all, element())
	}
	return all
}

// parenthesized reads a list in parentheses.
func parenthesized[T any](p *parser, element func() T) []T {
	p.expect("(")
	all := list(p, element)
	p.expect(")")
	return all
}

func (p *parser) isName() bool {
	t := p.peek(0)
	return t.kind == quotedToken || t.kind == wordToken && !reserved[t.key]
}

// isAlias reports whether the next token is an alias without AS.
func (p *parser) isAlias() bool { return p.isName() && !notAlias[p.peek(0).key] && p.foreign() == nil }

func (p *parser) name() Ident {
	if !p.isName() {
		p.missing("a name")
	}
	return p.label()
}

// label reads a name where a reserved word is one, too.
func (p *parser) label() Ident {
	if kind := p.peek(0).kind; kind != wordToken && kind != quotedToken {
		p.missing("a name")
	}
	t := p.next()
	return Ident{Span: t.Span, Name: t.text, Quoted: t.kind == quotedToken}
}

// sameName reports whether two names are spelled alike, or are the same to PostgreSQL.
func sameName(a, b Ident) bool { return a.Name == b.Name || folded(a) == folded(b) }

func folded(name Ident) string {
	if name.Quoted {
		return name.Name
	}
	return strings.ToLower(name.Name)
}

// lookup returns the last of the definitions that use names. If there is none, an unquoted name matches without regard to case.
func lookup[T any](use Ident, definitions []T, name func(T) Ident) (found T, ok bool) {
	for _, d := range slices.Backward(definitions) {
		switch {
		case !strings.EqualFold(use.Name, name(d).Name):
		case sameName(use, name(d)):
			return d, true
		case !ok && !use.Quoted:
			found, ok = d, true
		}
	}
	return found, ok
}

func wordSet(words string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}
