package translate

import (
	"slices"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// ClockBound checks that a filter can follow a term that reads the clock, and reports whether rows leave by it. The
// verb would refuse the same terms, but not in the words of SQL.
func (env Env) ClockBound(e *syntax.Expr) (leaves bool, err error) {
	condition, err := env.Condition(e)
	if err != nil {
		return false, err
	}
	bounds, _, err := expr.CompileBounds(condition.Code, env.Schema, expr.Options{Zone: env.Zone})
	if err != nil {
		return false, syntax.Unsupported(e.Span, "this use of the current time in a query that keeps running",
			"compare a row's time with it in a term of AND, as in at > now() - INTERVAL '7 days' or at + ttl * INTERVAL '1 day' > now(); "+
				"for OR, write coalesce(ends, '9999-01-01') > now() or CASE WHEN pinned THEN '9999-01-01' ELSE ends END > now()")
	}
	return slices.ContainsFunc(bounds, func(b expr.ClockBound) bool { return !b.Enters }), nil
}
