package sql

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/columnar"
)

// The limits lie well above the largest queries of TPC-DS.
const (
	maxParts   = 500
	maxNodes   = 4 * maxParts // a query with more is refused without planning any part
	maxColumns = 10_000       // of one FROM or select list
)

// Lower adds a statement's parts to the host. The error is a *syntax.Error, or one of the host's.
func Lower(s *syntax.Statement, host Host, o Options) (result *Result, err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case refusal:
			result, err = nil, r.err
		default:
			panic(r)
		}
	}()
	result = &Result{Limit: -1, Classes: translate.Classes{}}
	constants := translate.Env{Schema: must(columnar.NewSchema()), Quote: s.Quote, Zone: o.Zone, Now: o.Now, DayFirst: o.DayFirst, Note: result.note}
	b := &binder{input: host.Input, constants: constants, ctes: map[*syntax.CTE]*cte{}, tableKeys: map[int][]int{}, skipsErrors: o.SkipErrors}
	if o.Prompt && !o.Now.IsZero() {
		b.presumedKeys = map[int]int{}
	}
	r := b.outermost(s.Query, o.Prompt, result)

	r.plan = r.plan.push(nil)
	for _, s := range slices.Backward(b.shared) {
		s.input = s.input.push(s.terms)
	}
	r.plan.require(needs(r.expressions()...))
	for _, s := range slices.Backward(b.shared) {
		s.input.require(s.wanted)
	}

	e := &emitter{host: host, options: o, constants: constants, named: map[string]int{}, taken: map[string]bool{}}
	e.finish(r, s.Query.Span, result)
	return result, nil
}

// note adds a note, unless the same expression has already given it.
func (r *Result) note(n *syntax.Error) {
	if !slices.ContainsFunc(r.Notes, func(other *syntax.Error) bool { return *other == *n }) {
		r.Notes = append(r.Notes, n)
	}
}

// A refusal unwinds to Lower, as in go/parser: almost every step can fail, and none can recover.
type refusal struct{ err error }

func refuse(err error) { panic(refusal{err}) }

func must[T any](v T, err error) T {
	if err != nil {
		refuse(err)
	}
	return v
}

func unsupported(at syntax.Span, what, hint string) { refuse(syntax.Unsupported(at, what, hint)) }

// invalid returns the error for a query that PostgreSQL refuses too.
func invalid(at syntax.Span, format string, args ...any) *syntax.Error {
	return syntax.Errorf(at, "sql-invalid", format, args...)
}

func tooManyParts(at syntax.Span) {
	refuse(syntax.Errorf(at, "too-large", "the query needs more than %d operators", maxParts).WithHint("divide it into several sql operators of a pipeline"))
}

func checkWidth(at syntax.Span, columns int) {
	if columns > maxColumns {
		refuse(syntax.Errorf(at, "too-large", "these rows have more than %d columns", maxColumns).WithHint("name the columns that you need in place of *"))
	}
}
