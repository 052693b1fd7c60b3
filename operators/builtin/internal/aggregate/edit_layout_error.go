package aggregate

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/aggfunc"
)

// planNamingChanges is planAggregate, with a ReadsLayout that names a change which two quoted layouts would hide.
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
