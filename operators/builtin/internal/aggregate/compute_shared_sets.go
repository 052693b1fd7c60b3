package aggregate

import (
	"slices"

	"github.com/millrace/millrace/operators/internal/aggfunc"
)

// shareSets gives the calls of count_distinct that have the same argument one set of elements. It follows the
// last assignState, and suits only groups that neither merge nor retract rows. One of the calls must be without a
// condition. Otherwise they may have no value in common, and would only pay for the larger elements.
//
// The shared sets take the state spaces after the calls' own, which older state still fills. Who shares which set
// is not recorded, so it must follow from the state's layout alone. An edit can add expire, so its limit always applies.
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
