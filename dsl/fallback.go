package dsl

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/operators/spec"
)

// Two corrections give columns other types. A file that relied on the former ones, for instance to merge two
// inputs, still compiles: under the former rules, with a warning.

// fallbacks are the rules that can make a file valid, fewest first.
var fallbacks = []struct {
	literals, emptyRow bool
	effect             string
}{
	{literals: true, effect: "expressions of literals such as 1 + 0.15 are float64 even next to a decimal"},
	{emptyRow: true, effect: "an aggregate without `by` has no row for an empty table, unless it only counts"},
	{literals: true, emptyRow: true, effect: "expressions of literals are float64, and an aggregate without `by` has no row for an empty table"},
}

// parseWithFallback is parse. If that fails, it adds the first of fallbacks that helps to the rules.
func parseWithFallback(name string, text []byte, catalog Catalog, rules Legacy) (*Graph, error) {
	g, err := parse(name, text, catalog, rules)
	errs, _ := errors.AsType[spec.Errors](err)
	if len(errs) == 0 || strings.HasPrefix(errs[0].Rule, "yaml") || strings.HasPrefix(errs[0].Rule, "too-") || catalog.part != nil && catalog.part.err != nil {
		return g, err
	}
	for _, f := range fallbacks {
		older := rules
		older.FloatLiterals, older.NoEmptyRow = rules.FloatLiterals || f.literals, rules.NoEmptyRow || f.emptyRow
		g, olderErr := parse(name, text, catalog, older)
		if olderErr != nil {
			continue
		}
		warning := spec.Errorf(errs[0].Pos, "former-types", "in this pipeline %s, because otherwise: %s", f.effect, errs[0].Msg)
		warning.Hint = "convert the column where this needs it, with float(x) or x ?? 0"
		for _, n := range g.Nodes {
			if n.Kind == Operator {
				n.Op.Warnings = append(n.Op.Warnings, warning)
				break
			}
		}
		return g, nil
	}
	return nil, err
}
