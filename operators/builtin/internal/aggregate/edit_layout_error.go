package aggregate

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/aggfunc"
)

// planNamingChanges calls planAggregate, and improves the plan's error for a stored layout that does not match:
// aggfunc.Reordered names a change that is hard to see in two quoted layouts.
func planNamingChanges(in operators.PlanInput) (*operators.Plan, error) {
	plan, err := planAggregate(in)
	if err != nil {
		return nil, err
	}
	reads := plan.ReadsLayout
	plan.ReadsLayout = func(stored string) error {
		if reads != nil {
			return cmp.Or(aggfunc.Reordered(stored, plan.StateLayout), reads(stored))
		}
		return cmp.Or(aggfunc.Reordered(stored, plan.StateLayout), fmt.Errorf("its state has layout %q, and it now needs %q", stored, plan.StateLayout))
	}
	return plan, nil
}
