package expr

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser/lexer"
)

// sqlHint returns what to write for a form of SQL on whose token i the parser has failed, or "".
func sqlHint(toks []lexer.Token, i int) string {
	word := func(k int) string {
		if k < 0 || k >= len(toks) || toks[k].Kind == lexer.String || toks[k].Kind == lexer.EOF {
			return ""
		}
		return strings.ToLower(toks[k].Value)
	}
	before := word(i - 1)
	at := word(i)
	after := word(i + 1)
	switch {
	case at == "*" && (i == 0 && after == "" || before == "(" && after == ")"): // an aggregate compiles its argument alone
		return "to count rows write count()"
	case before == "date" && toks[i].Kind == lexer.String:
		return fmt.Sprintf("write date(%q)", clip(toks[i].Value, 40))
	case before == "interval" && (toks[i].Kind == lexer.String || toks[i].Kind == lexer.Number):
		return `write d + 7 for days after a date, t + duration("7d"), or add_months(x, n)`
	case before == "distinct":
		return "write count_distinct(x) or collect_distinct(x)"
	case before == "case" || at == "when":
		return foreignTokens["case"]
	case at == "as" && slices.Contains([]string{"cast", "try_cast"}, word(opening(toks, i)-1)):
		return otherNames[word(opening(toks, i)-1)]
	case at == "," && word(opening(toks, i)-1) == "in" && word(opening(toks, i)) == "(":
		return "write x in [a, b, c]"
	}
	return ""
}

// opening returns the index of the innermost bracket that is open at token i, or -1.
func opening(toks []lexer.Token, i int) int {
	depth := 0
	for i--; i >= 0; i-- {
		switch {
		case toks[i].Is(lexer.Bracket, ")", "]", "}"):
			depth++
		case toks[i].Kind == lexer.Bracket && depth == 0:
			return i
		case toks[i].Kind == lexer.Bracket:
			depth--
		}
	}
	return -1
}

// otherNameHint returns what to write for a call to a function of another language, or "".
func otherNameHint(cl *call) string {
	name := strings.ToLower(cl.name)
	if name == "date_trunc" {
		for _, arg := range cl.args {
			if unit, ok := arg.(*ast.StringNode); ok && sqlUnits[strings.ToLower(unit.Value)] != "" {
				return fmt.Sprintf("write truncate(t, %q)", sqlUnits[strings.ToLower(unit.Value)])
			}
		}
	}
	return cmp.Or(otherNames[cl.name], otherNames[name])
}

// sqlUnits maps the units of date_trunc to lengths for truncate.
var sqlUnits = map[string]string{
	"millisecond": "1ms", "second": "1s", "minute": "1m", "hour": "1h", "day": "1d", "week": "1w", "month": "1mo", "quarter": "3mo", "year": "1y",
}
