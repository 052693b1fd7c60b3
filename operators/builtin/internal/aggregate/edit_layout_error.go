package aggregate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
)

// planNamingChanges calls planAggregate, and improves the plan's error for a stored layout that does not match:
// it names a change of a program's accumulator that is hard to see in two quoted layouts.
func planNamingChanges(in operators.PlanInput) (*operators.Plan, error) {
	plan, err := planAggregate(in)
	if err != nil {
		return nil, err
	}
	reads := plan.ReadsLayout
	plan.ReadsLayout = func(stored statelayout.Layout) error {
		if reads != nil {
			return cmp.Or(reordered(stored, plan.StateLayout), reads(stored))
		}
		return cmp.Or(reordered(stored, plan.StateLayout), plan.StateLayout.Mismatch(stored))
	}
	return plan, nil
}

// reordered returns an error if two layouts differ only in the order of their accumulators' fields.
func reordered(stored, now statelayout.Layout) (err error) {
	stored.Calls = slices.Clone(stored.Calls)
	for i := range min(len(stored.Calls), len(now.Calls)) {
		was, is := &stored.Calls[i].Accumulator, now.Calls[i].Accumulator
		if was.FieldOrder != is.FieldOrder && err == nil {
			err = fmt.Errorf("the fields of an aggregate function's Acc were reordered from {%s} to {%s}, and its state holds them in the former order", was.FieldOrder, is.FieldOrder)
		}
		was.FieldOrder = is.FieldOrder
	}
	if !stored.Equal(now) {
		return nil
	}
	return err
}
