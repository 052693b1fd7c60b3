package question

import (
	"strings"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
)

// Terms divides a condition at each "and" outside brackets and quotes. It returns nil for an invalid one.
func Terms(condition string, schema *columnar.Schema) (terms []string) {
	whole, err := expr.Compile(condition, schema, expr.Options{})
	if err != nil {
		return nil
	}
	term := ""
	for part := range strings.SplitSeq(strings.ReplaceAll(whole.Canonical(), " and ", " && "), " && ") {
		term += part
		if _, err := expr.Compile(term, schema, expr.Options{}); err != nil { // the cut is within brackets or quotes
			term += " && "
			continue
		}
		terms = append(terms, term)
		term = ""
	}
	return terms
}
