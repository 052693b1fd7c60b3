package question

import (
	"regexp"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
)

var conjunction = regexp.MustCompile(` (and|&&) `)

// Terms divides a condition at each "and" outside brackets and quotes. It returns nil for an invalid one.
func Terms(condition string, schema *columnar.Schema) (terms []string) {
	whole, err := expr.Compile(condition, schema, expr.Options{})
	if err != nil {
		return nil
	}
	text := whole.Canonical()
	if !expr.CompileTerms(condition, schema, expr.Options{}).Both { // as in a or b and c
		return []string{text}
	}
	start := 0
	for _, cut := range append(conjunction.FindAllStringIndex(text, -1), []int{len(text), len(text)}) {
		if _, err := expr.Compile(text[start:cut[0]], schema, expr.Options{}); err == nil { // otherwise the cut is within brackets or quotes
			terms = append(terms, text[start:cut[0]])
			start = cut[1]
		}
	}
	return terms
}
