package syntax

import (
	"strconv"

	"github.com/millrace/millrace/internal/db/pgtypes"
)

// maxParameters is the most that PostgreSQL's protocol can count.
const maxParameters = 1<<16 - 1

// A Parameter is the value of $1 or the like. It becomes a literal of the tree, so it is never read as SQL.
type Parameter struct {
	Text string
	Null bool
	Type pgtypes.Type // to which the literal is cast; the zero Type for none

	// Describe makes the translation record in Inferred the first type that a literal without one has to have.
	Describe bool
	Inferred pgtypes.Type
	Places   []Span // where the statement has it
}

// ParseWith is Parse for a client of PostgreSQL, whose query can have parameters. As there, a column's alias is in lower case unless it is quoted.
func ParseWith(text string, parameters []*Parameter) (*Statement, error) {
	return parse(text, lexer{client: true}, parameters)
}

// parameter reads the digits after a $.
func (l *lexer) parameter(from int) token {
	digits := l.take(inWord)
	if n, err := strconv.Atoi(digits); err != nil || n < 1 || n > maxParameters {
		fail(Span{from, l.at}, "this is not the number of a parameter", "write $1, $2 and so on")
	}
	return token{kind: parameterToken, text: digits}
}

func (p *parser) parameter() *Expr {
	t := p.next()
	n, _ := strconv.Atoi(t.text)
	if n > len(p.parameters) {
		panic(Errorf(t.Span, "unknown-parameter", "there is no parameter $%d", n).WithHint("let the driver bind a value, or write it here"))
	}
	given := p.parameters[n-1]
	given.Places = append(given.Places, t.Span)
	e := &Expr{Span: t.Span, Kind: String, Text: given.Text}
	if given.Null {
		e.Kind = Null
	}
	if given.Describe {
		e.Parameter = given
	}
	if given.Type.Name == "" {
		return e
	}
	return &Expr{Span: t.Span, Kind: Cast, Args: []*Expr{e}, Type: Type{Name: given.Type.Name, Array: given.Type.Array}}
}
