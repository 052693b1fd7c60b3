package sql

import (
	"cmp"
	"maps"
	"slices"

	contract "github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// An aggregate that was added after input was deleted lacks rows of the older groups. Its result is null there, or
// partial if the user has accepted that. CASE must not turn that null into a value, and a partial sum must not be
// divided by a complete count. So such a column travels with a flag, and the expressions that read it are guarded.
// Other queries have no flags.

// flagOf returns the number of the column that is true where another lacks rows.
func flagOf(id int) int { return -id }

// markAggregate records that a column is the result of an aggregate, with its flag if the part has one.
func (r *rows) markAggregate(id int) {
	c := r.columns[id]
	c.aggregated = true
	r.columns[id] = c
	if flag := contract.Lacking(c.name); r.Schema.Index(flag) >= 0 {
		r.columns[flagOf(id)] = column{name: flag}
	}
}

// aggregatesIn returns the distinct results of aggregates that x reads, in an order that rewording does not change.
func (r *rows) aggregatesIn(x *expr) []int {
	byName := map[string]int{}
	for id := range reads(x) {
		if c := r.columns[id]; c.aggregated && id > 0 {
			byName[c.name] = id
		}
	}
	return each(slices.Sorted(maps.Keys(byName)), func(name string) int { return byName[name] })
}

// lacks returns the condition under which x reads an aggregate that lacks rows, or nil if it never does.
func (r *rows) lacks(x *expr) *expr {
	var flags []*expr
	for _, id := range r.aggregatesIn(x) {
		if _, ok := r.columns[flagOf(id)]; ok {
			flags = append(flags, columnAt(x.Span, flagOf(id)))
		}
	}
	if flags == nil {
		return nil
	}
	return chain("or", flags)
}

// flagsOf returns the flag of a value of each input, or nil if none has one.
func flagsOf(inputs []*rows, values []*expr) (flags []*expr) {
	found := false
	for i, x := range values {
		flag := inputs[i].lacks(x)
		flags, found = append(flags, cmp.Or(flag, null(x.Span))), found || flag != nil
	}
	if !found {
		return nil
	}
	return flags
}

// guarded returns an expression that is null where the value of x is unknown.
func (r *rows) guarded(x *expr) *expr {
	unknown := r.lacks(x)
	switch {
	case unknown == nil, x.Kind == syntax.Column:
		return x
	case isOperator(x, "and", "or", "not"): // another operand can decide
		return mapOperands(x, r.guarded)
	}
	if ids := r.aggregatesIn(x); len(ids) == 1 { // an accepted value can stand alone
		unknown = operator(x.Span, "and", unknown, isNull(columnAt(x.Span, ids[0])))
	}
	return when(x.Span, unknown, null(x.Span), x)
}

// A guardedEnv guards the expressions that it translates.
type guardedEnv struct {
	translate.Env
	r *rows
}

func (g guardedEnv) Expr(x *expr) (translate.Value, error) { return g.Env.Expr(g.r.guarded(x)) }

func (g guardedEnv) Sortable(x *expr) (translate.Value, error) { return g.Env.Sortable(g.r.guarded(x)) }

func (g guardedEnv) Condition(x *expr) (translate.Value, error) {
	return g.Env.Condition(g.r.guarded(x))
}

func (g guardedEnv) As(x *expr, to translate.Type) (translate.Value, error) {
	return g.Env.As(g.r.guarded(x), to)
}
