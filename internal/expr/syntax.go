package expr

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/parser/lexer"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/funcnames"
	"github.com/millrace/millrace/operators/columnar"
)

// checkComments rejects comments. The lexer drops them silently, so they are found as text
// between tokens that is not white space.
func checkComments(text string, toks []lexer.Token) *Error {
	runes := []rune(text)
	at := 0
	for _, t := range toks {
		to := min(t.From, len(runes))
		if t.Kind == lexer.EOF {
			to = len(runes)
		}
		for i := at; i+1 < to; i++ {
			if runes[i] == '/' && (runes[i+1] == '/' || runes[i+1] == '*') {
				return &Error{From: i, To: i + 2, Rule: "comment",
					Msg:  fmt.Sprintf("%s starts a comment, and what follows it would be ignored", string(runes[i:i+2])),
					Hint: "for integer division write idiv(a, b); put comments in the YAML or the component's description"}
			}
		}
		at = max(at, t.To)
	}
	return nil
}

// checkBrackets bounds the nesting before the recursive parser runs.
func checkBrackets(toks []lexer.Token) *Error {
	depth := 0
	for _, t := range toks {
		if t.Kind != lexer.Bracket {
			continue
		}
		if !strings.Contains("([{", t.Value) {
			depth--
			continue
		}
		if depth++; depth > MaxDepth {
			return tooDeep(t.From, t.To)
		}
	}
	return nil
}

// isWalkable reports whether a walk through a syntax tree ends soon. The tree shares the nodes of a ?: b and
// a < b < c, so a short text can describe 2^60 of them.
func isWalkable(root ast.Node) bool {
	next := []ast.Node{root}
	for left := 10 * MaxNodes; len(next) > 0 && left > 0; left-- {
		n := next[len(next)-1]
		switch next = next[:len(next)-1]; n := n.(type) {
		case *ast.VariableDeclaratorNode:
			next = append(next, n.Value, n.Expr)
		case *ast.SequenceNode:
			next = append(next, n.Nodes...)
		case *ast.CallNode:
			next = append(append(next, n.Callee), n.Arguments...)
		default:
			next = append(next, syntaxChildren(n)...)
		}
	}
	return len(next) == 0
}

var msgTooManyParts = fmt.Sprintf("the expression has more than %d parts", MaxNodes)

var errTooManyParts = errors.New(msgTooManyParts)

func tooDeep(from, to int) *Error {
	return &Error{From: from, To: to, Rule: "too-deep", Msg: fmt.Sprintf("the expression is nested more than %d levels deep", MaxDepth),
		Hint: "compute a part of it in a map operator before this one"}
}

// syntaxError converts an error from expr-lang's lexer or parser.
func syntaxError(err error) *Error {
	if err == errTooManyParts {
		return &Error{To: 1, Rule: "too-large", Msg: msgTooManyParts}
	}
	fe, ok := errors.AsType[*file.Error](err)
	if !ok {
		return &Error{To: 1, Rule: "syntax", Msg: err.Error()}
	}
	out := &Error{From: fe.From, To: max(fe.To, fe.From+1), Rule: "syntax", Msg: fe.Message}
	switch {
	case fe.Message == "literal not terminated":
		out.Msg = "a string is not closed: the quote at its end is missing"
	case fe.Message == "invalid char escape":
		out.Hint = "double the backslash, or write the pattern in backquotes: `\\d+`"
	case strings.HasPrefix(fe.Message, "unrecognized character"):
		if r, _, _ := strings.Cut(strings.TrimPrefix(fe.Message, "unrecognized character: U+"), " "); lookalikes[r] != "" {
			out.Hint = "write " + lookalikes[r]
		}
	case strings.Contains(fe.Message, "exceeds maximum allowed nodes"):
		out.Rule, out.Msg = "too-large", msgTooManyParts
	}
	return out
}

// lookalikes maps code points that word processors and web pages substitute to what was meant.
var lookalikes = map[string]string{
	"201C": `a plain quote "`, "201D": `a plain quote "`, "201E": `a plain quote "`, "00AB": `a plain quote "`, "00BB": `a plain quote "`,
	"2018": "a plain quote '", "2019": "a plain quote '", "201A": "a plain quote '",
	"2013": "a plain -", "2014": "a plain -", "2212": "a plain -",
	"2264": "<=", "2265": ">=", "2260": "!=", "00D7": "*", "00F7": "/",
	"200B": "nothing there: it is a zero width space", "FEFF": "nothing there: it is a byte order mark", "00AD": "nothing there: it is a soft hyphen",
}

// foreignTokens maps tokens from other languages to hints.
var foreignTokens = map[string]string{
	"=":   "write == to compare",
	"&":   "write and",
	"#":   "# means the element of an array, inside of filter(...), any(...) and the like",
	"<>":  "write !=",
	"AND": "write and", "OR": "write or", "NOT": "write not", "IN": "write in",
	"is": "write == nil or != nil", "IS": "write == nil or != nil",
	"like": "write contains, startsWith, endsWith or matches", "LIKE": "write contains, startsWith, endsWith or matches",
	"between": "write x >= a and x <= b", "BETWEEN": "write x >= a and x <= b",
	"then": "write if c {a} else {b}", "case": "write if c {a} else {b}", "CASE": "write if c {a} else {b}",
}

// explainSyntax makes the parser's complaint easier to act on.
func explainSyntax(toks []lexer.Token, schema *columnar.Schema, err *Error) *Error {
	if strings.HasSuffix(err.Msg, "unexpected token EOF") {
		err.Msg = "the expression ends too early"
		return err
	}
	for i, t := range toks {
		if t.From != err.From {
			continue
		}
		if strings.HasPrefix(err.Msg, "invalid integer literal") && i > 0 {
			// The parser is one token ahead when it looks at a number.
			return &Error{From: toks[i-1].From, To: toks[i-1].To, Rule: "syntax", Msg: "the number is beyond the range of int64"}
		}
		if strings.HasPrefix(err.Msg, "unexpected token") {
			err.Msg = fmt.Sprintf("%q is not expected here", t.Value)
		}
		if hint, ok := foreignTokens[t.Value]; ok {
			err.Hint = hint
		} else if t.Kind == lexer.Operator && schema.Index(t.Value) >= 0 {
			err.Hint = fmt.Sprintf("for the column write $env[%q]", t.Value)
		}
		if t.Value == ">" && i > 0 && toks[i-1].Value == "<" {
			err.Hint = foreignTokens["<>"]
		}
		if hint := sqlHint(toks, i); hint != "" {
			err.Hint = hint
		} else if t.Value == ")" && i >= 2 && toks[i-1].Value == "(" {
			err.Hint = ""
			return err.ifAggregate(toks[i-2].Value)
		}
		return err
	}
	return err
}

// ifAggregate replaces the hint if name is an aggregate function, which is then used outside an aggregate. It returns e.
func (e *Error) ifAggregate(name string) *Error {
	if slices.Contains([]string{"count", "sum", "min", "max", "avg", "count_distinct", "previous", "next"}, name) || funcnames.FindAggregate(name) != nil {
		e.Hint = name + " over rows belongs in the compute of an aggregate operator"
		return e.about(diagnosis.MisplacedAggregate, name)
	}
	return e
}
