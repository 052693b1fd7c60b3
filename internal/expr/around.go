package expr

import (
	"strings"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser"
	"github.com/expr-lang/expr/parser/lexer"

	"github.com/millrace/millrace/operators/columnar"
)

// Calls returns the calls in an expression whose names are wanted, nested ones included, in the order in
// which they begin. A condition after `where` extends to the bracket or comma that ends the call's
// place. The error is an *Error.
func Calls(text string, wanted func(name string) bool) ([]*Call, error) {
	toks, err := tokens(text)
	if err != nil {
		err.within(text)
		return nil, err
	}
	var calls []*Call
	runes := []rune(text)
	for i, t := range toks[:len(toks)-1] {
		if t.Kind != lexer.Identifier || !toks[i+1].Is(lexer.Bracket, "(") || i > 0 && toks[i-1].Is(lexer.Operator, ".", "?.") || !wanted(t.Value) {
			continue
		}
		end := min(endOfPlace(toks, i+2, false)+1, len(toks)-1)
		if where := toks[end]; where.Is(lexer.Identifier, "where") {
			if i > 0 && !toks[i-1].Is(lexer.Bracket, "(", "[", "{") && !toks[i-1].Is(lexer.Operator, ",", ":", "=", ";") {
				return nil, &Error{From: where.From, To: where.To, Rule: "syntax", Msg: "it is unclear which part this where belongs to",
					Hint: "put the call and its condition in parentheses: (" + t.Value + "(...) where ...)"}
			}
			end = endOfPlace(toks, end, true)
		}
		c, err := ParseCall(string(runes[t.From:toks[end-1].To]))
		if err != nil {
			return nil, err.(*Error).Shift(t.From)
		}
		c.shift(t.From)
		c.Tried = insideTry(toks[:i])
		calls = append(calls, c)
	}
	return calls, nil
}

// insideTry reports whether the tokens end within the parentheses of try.
func insideTry(toks []lexer.Token) bool {
	closed := 0
	for i := len(toks) - 1; i > 0; i-- {
		switch t := toks[i]; {
		case t.Is(lexer.Bracket, ")", "]", "}"):
			closed++
		case t.Kind == lexer.Bracket && closed > 0:
			closed--
		case t.Is(lexer.Bracket, "(") && toks[i-1].Is(lexer.Identifier, "try") && own.find("try") == nil:
			return true
		}
	}
	return false
}

// endOfPlace returns the index of the first token from i on that closes a bracket opened before i, or
// of EOF. With separators, a comma or semicolon outside of brackets ends the search too.
func endOfPlace(toks []lexer.Token, i int, separators bool) int {
	for depth := 0; toks[i].Kind != lexer.EOF; i++ {
		switch t := toks[i]; {
		case t.Is(lexer.Bracket, "(", "[", "{"):
			depth++
		case depth == 0 && (t.Kind == lexer.Bracket || separators && t.Is(lexer.Operator, ",", ";")):
			return i
		case t.Kind == lexer.Bracket:
			depth--
		}
	}
	return i
}

func (c *Call) shift(by int) {
	c.From += by
	c.To += by
	c.OpenAt += by
	c.Where.From += by
	for i := range c.Args {
		c.Args[i].From += by
	}
}

// CompileAround is like Compile for an expression in which the caller computes some calls itself. results
// names the column of schema that stands for each. The calls come from Calls, and must not overlap.
func CompileAround(text string, results map[*Call]string, schema *columnar.Schema, opts Options) (*Program, error) {
	opts.results = &results
	return Compile(text, schema, opts)
}

// parse returns the syntax tree of an expression, with a column in the place of each call whose result is
// given. Such a call need not be in the parser's grammar, so a name of the same length covers it.
func (o Options) parse(text string) (*parser.Tree, error) {
	if o.part != nil {
		return &parser.Tree{Node: o.part}, nil
	}
	if o.results == nil {
		return own.parse(text)
	}
	runes, names := []rune(text), renamer{}
	for c, name := range *o.results {
		copy(runes[c.From:c.To], []rune(strings.Repeat("_", c.To-c.From)))
		names[c.From] = name
	}
	tree, err := own.parse(string(runes))
	if err != nil {
		return nil, err
	}
	if !isWalkable(tree.Node) {
		return nil, errTooManyParts
	}
	ast.Walk(&tree.Node, names)
	return tree, nil
}

// renamer holds new names for identifiers, by their first rune.
type renamer map[int]string

// Visit implements ast.Visitor.
func (r renamer) Visit(n *ast.Node) {
	if id, ok := (*n).(*ast.IdentifierNode); ok && strings.HasPrefix(id.Value, "_") {
		if name, ok := r[id.Location().From]; ok {
			id.Value = name
		}
	}
}

// callOf returns the call that a name in the syntax tree stands for, or nil.
func (o Options) callOf(column string, at ast.Node) (found *Call) {
	if o.results == nil {
		return nil
	}
	for c, name := range *o.results {
		if name == column && (found == nil || c.From == at.Location().From) {
			found = c
		}
	}
	return found
}

// result reads the result of a call from column k.
func (c *checker) result(call *Call, k int, at ast.Node) (out node, err *Error) {
	out = c.column(k, at)
	if call.Object {
		out = c.unbox(k, at)
	}
	where := spanOf(at)
	for _, name := range call.NullIf {
		zero := newConstant(typ{kind: kInt}, where.from, where.to, value{})
		positive := newCompare[int64](cmpGt, c.column(c.schema.Index(name), at), zero, where.from, where.to)
		both, err := c.unify("the result", newConstant(typ{kNull, true}, where.from, where.to, nullValue), out)
		if err != nil {
			return nil, err
		}
		out = newChoice(both[1].info().t.orNull(true), positive, both[0], both[1], where.from, where.to)
	}
	return out, nil
}
