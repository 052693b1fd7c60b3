package aggregate

import (
	"slices"

	"github.com/millrace/millrace/operators/internal/aggfunc"
)

// shareSets gives the calls of count_distinct that have the same argument one set of elements. It must run after the
// last assignState, and suits only groups that neither merge nor retract rows. One of the calls must have no `where`.
// Otherwise the calls may have no value in common, and would only pay for the larger elements.
//
// The shared sets use the state spaces after the calls' own sets, which older state still fills. State does not record
// which calls share a set, so that must follow from the state layout alone. An edit can add `expire`, so
// maxExpiringElements always applies.
func (c *computation) shareSets() {
	c.sharesSets = true
	for i := range c.calls {
		first := &c.calls[i]
		if first.distinctArg == "" || first.shared || c.elements >= maxExpiringElements {
			continue
		}
		same := slices.DeleteFunc(slices.Clone(c.calls), func(k call) bool { return k.distinctArg != first.distinctArg })
		if len(same) < 2 || !slices.ContainsFunc(same, func(k call) bool { return !k.conditional }) {
			continue
		}
		locations := []aggfunc.Location{first.location}
		first.set, first.bit = c.elements, 1
		for j := i + 1; j < len(c.calls); j++ {
			if k := &c.calls[j]; k.distinctArg == first.distinctArg {
				k.shared = true
				k.set, k.bit = c.elements, 1<<len(locations)
				locations = append(locations, k.location)
				first.args = append(first.args, k.arg)
			}
		}
		plan, set := *first.plan, c.elements
		plan.New = func(aggfunc.Location) aggfunc.Accumulator { return aggfunc.NewSharedDistinct(locations, set) }
		first.plan = &plan
		c.elements++
		c.sharedSets++
	}
}
