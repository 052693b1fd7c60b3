package aggregate

import (
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// warnOfLists warns about a whole list of a stream, in an aggregate that has neither a window nor expire.
func (c *computation) warnOfLists(r *verb.Reader) {
	if c.multisets || r.Get(table.ExpireField.Name).Set {
		return
	}
	c.warnOfCost(func(k *call) bool { return k.function == aggfunc.Collect && k.excerpt == "" },
		"this list has a value for each row of its group, so each change takes longer than the last, until the list is too long",
		"use a window, or a function with one value, such as max_by; set expire to forget idle keys, or expire: never if groups stay small")
}

// warnOfPercentiles warns about an exact percentile in windows that emit early, and keep their values in a list.
func (c *computation) warnOfPercentiles(hint string) {
	c.warnOfCost(func(k *call) bool { return k.plan.KeepsValues && !k.function.IsList() },
		"each early result of this exact percentile sorts all values of its window again", hint)
}

// warnOfCost warns about the first call whose cost grows.
func (c *computation) warnOfCost(grows func(*call) bool, problem, hint string) {
	for i := range c.calls {
		if k := &c.calls[i]; grows(k) {
			w := spec.Errorf(k.pos, operator.CostGrows, "%s", problem)
			w.Hint = hint
			c.warnings = append(c.warnings, w)
			return
		}
	}
}
