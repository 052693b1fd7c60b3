package aggregate

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// warnOfLists warns about a whole list that nothing bounds in an aggregate without a window: that of a stream whose
// keys never expire, or that of a whole table. timed is set if the input has event time.
func (c *computation) warnOfLists(r *verb.Reader, keyed, timed bool) {
	if c.multisets && keyed || r.Get(table.ExpireField.Name).Set {
		return
	}
	hint := "use a window, or a function with one value, such as max_by; set expire to forget idle keys, or expire: never if groups stay small"
	switch {
	case c.multisets:
		hint = "unless the table stays small, group it by a key, or keep its first rows with top or LIMIT"
	case !timed:
		hint = "use a function with one value, such as max_by, or set expire: never if groups stay small"
	}
	c.warnOfCost(c.isWholeList, "each change of a group handles this whole list, so it takes longer as the list grows, until the list is too long", hint)
}

// warnOfPercentiles warns about an exact percentile that keeps a list, and has many results for one group. occasion
// names what causes a result, and group what the list belongs to.
func (c *computation) warnOfPercentiles(occasion, group, hint string) {
	c.warnOfCost(func(i int) bool { return c.calls[i].plan.KeepsValues && !c.calls[i].function.IsList() },
		fmt.Sprintf("for each %s, this exact percentile reads all values of the %s again", occasion, group), hint)
}

// warnOfReducedLists is warnOfPercentiles for mode and the like, where they cannot keep an excerpt.
func (c *computation) warnOfReducedLists(occasion, group, hint string) {
	c.warnOfCost(func(i int) bool { return c.isWholeList(i) && slices.Contains(c.reduced, c.columns[i].Name) },
		fmt.Sprintf("for each %s, this function reads all values of the %s again", occasion, group), hint)
}

// isWholeList reports whether the i-th call keeps all of a list.
func (c *computation) isWholeList(i int) bool {
	return c.calls[i].function.IsList() && c.calls[i].excerpt == ""
}

// warnOfCost warns about the first call whose cost grows. grows takes the call's index.
func (c *computation) warnOfCost(grows func(int) bool, problem, hint string) {
	for i, k := range c.calls {
		if grows(i) {
			w := spec.Errorf(k.pos, operator.CostGrows, "%s", problem)
			w.Hint = hint
			c.warnings = append(c.warnings, w)
			return
		}
	}
}
