package dsl

import (
	"bytes"
	"errors"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/spec"
)

// Some corrections give columns other types, or make a table a stream. A file that relied on the former ones, for instance
// to merge two inputs, still compiles: under the former rules, with a warning.

// A fallback is a set of rules that can make a file valid.
type fallback struct {
	literals, emptyRow  bool
	integers, firstRows bool // of queries
	effect, hint        string
}

const convertHint = "convert the column where this needs it, with float(x) or x ?? 0"

var integersFallback = fallback{integers: true, effect: "SQL takes an int64 for an integer, so a quotient of its sums drops the fraction",
	hint: "where this needs an integer, write div(a, b) for a / b; where it needs a float64, cast to double precision"}

// fallbacks has those with the fewest rules first.
var fallbacks = []fallback{
	integersFallback,
	{firstRows: true, effect: "the first row of each key is a table that expire does not bound",
		hint: "deduplicate in an sql operator of its own, whose result is a stream"},
	{literals: true, effect: "expressions of literals such as 1 + 0.15 are float64 even next to a decimal", hint: convertHint},
	{emptyRow: true, effect: "an aggregate without `by` has no row for an empty table, unless it only counts", hint: convertHint},
	{literals: true, emptyRow: true, effect: "expressions of literals are float64, and an aggregate without `by` has no row for an empty table", hint: convertHint},
}

// parseWithFallback is parse. If that fails, it adds the first of fallbacks that helps to the rules.
func parseWithFallback(name string, text []byte, catalog Catalog, rules Legacy) (*Graph, error) {
	g, err := parse(name, text, catalog, rules)
	errs, _ := errors.AsType[spec.Errors](err)
	if len(errs) == 0 || strings.HasPrefix(errs[0].Rule, "yaml") || strings.HasPrefix(errs[0].Rule, "too-") {
		return g, err
	}
	if part := catalog.part; part != nil && part.err != nil {
		if e, ok := errors.AsType[*syntax.Error](part.err); !ok || e.Rule != "type-mismatch" {
			return g, err
		}
		first := part.err
		part.err = nil
		if g = integersFallback.parse(name, text, catalog, rules, errs[0]); g != nil {
			return g, nil
		}
		part.err = first
		return nil, err
	}
	for _, f := range fallbacks {
		if (f.integers || f.firstRows) && !bytes.Contains(text, []byte(sqlVerb)) && !bytes.Contains(text, []byte(useKey)) {
			continue
		}
		if g := f.parse(name, text, catalog, rules, errs[0]); g != nil {
			return g, nil
		}
	}
	return nil, err
}

// parse returns the graph under f's rules too, with a warning that quotes the error without them; or nil.
func (f fallback) parse(name string, text []byte, catalog Catalog, rules Legacy, otherwise *spec.Error) *Graph {
	rules.FloatLiterals, rules.NoEmptyRow = rules.FloatLiterals || f.literals, rules.NoEmptyRow || f.emptyRow
	rules.allIntegers, rules.RankedFirstRows = rules.allIntegers || f.integers, rules.RankedFirstRows || f.firstRows
	g, err := parse(name, text, catalog, rules)
	if err != nil {
		return nil
	}
	warning := spec.Errorf(otherwise.Pos, "former-types", "in this pipeline %s, because otherwise: %s", f.effect, otherwise.Msg)
	warning.Hint = f.hint
	for _, n := range g.Nodes {
		if n.Kind == Operator {
			n.Op.Warnings = append(n.Op.Warnings, warning)
			break
		}
	}
	return g
}
