package aggregate

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/internal/aggfunc"
)

// accumulators creates an accumulator for each call.
func (c *computation) accumulators() []aggfunc.Accumulator {
	accs := make([]aggfunc.Accumulator, len(c.calls))
	for i, call := range c.calls {
		accs[i] = call.plan.New(call.location)
		if call.tried {
			accs[i] = nullOnError{accs[i]}
		}
	}
	return accs
}

// splitDistinct returns the accumulators of count_distinct, in the order of their tables of elements, and a copy of
// accs with nil in their place.
func splitDistinct(accs []aggfunc.Accumulator) (distinct []*aggfunc.Distinct, others []aggfunc.Accumulator) {
	others = slices.Clone(accs)
	for i, acc := range accs {
		if d, ok := acc.(*aggfunc.Distinct); ok {
			distinct, others[i] = append(distinct, d), nil
		}
	}
	return distinct, others
}

// addTo adds p's rows to all accumulators that are not nil. values holds the results of c.programs, followed by the
// flags of late calls if the rows were buffered.
func (c *computation) addTo(accs []aggfunc.Accumulator, p *aggfunc.Input, values []arrow.Array) error {
	if flags := values[len(c.programs):]; len(flags) > 0 {
		c.maskLacking(p, flags)
	}
	for i, acc := range accs {
		call := &c.calls[i]
		if call.shared || acc == nil {
			continue
		}
		var arg arrow.Array
		if call.arg >= 0 {
			arg = values[call.arg]
		}
		if call.by >= 0 {
			p.By = values[call.by]
		}
		p.Args = call.pick(p.Args[:0], values)
		if err := acc.Add(p, arg); err != nil {
			if errors.Is(err, aggfunc.ErrUnvalidated) {
				c.validating.Store(true)
			}
			return err
		}
	}
	return nil
}

// merge applies m to all accumulators that are not nil.
func (c *computation) merge(accs []aggfunc.Accumulator, m *aggfunc.Merge) error {
	if len(m.Src) == 0 { // a table without rows has no words either
		return nil
	}
	if c.masks != nil {
		c.mergeMasks(m)
	}
	for i, acc := range accs {
		if c.calls[i].shared || acc == nil {
			continue
		}
		if err := acc.Merge(m); err != nil {
			return err
		}
	}
	return nil
}
