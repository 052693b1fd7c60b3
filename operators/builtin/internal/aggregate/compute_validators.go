package aggregate

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
)

// validators sends rows that a function would fail on to the error port, before any function has added them.
//
// Validation runs the function twice for each row, and most functions never fail. So windowed aggregates, and totals
// over a stream, begin without it. The first failure aborts the epoch and sets computation.validating, and later
// failures cause no abort.
type validators struct {
	compute *computation
	calls   []validatedCall
	args    []arrow.Array
	passed  []int32
	failed  []int32
}

type validatedCall struct {
	*call
	validator aggfunc.Validator
}

func (c *computation) validators() validators {
	s := validators{compute: c}
	for i := range c.calls {
		if k := &c.calls[i]; k.plan.NewValidator != nil {
			s.calls = append(s.calls, validatedCall{k, k.plan.NewValidator()})
		}
	}
	return s
}

// runIfNeeded calls run if computation.validating is set. Otherwise it returns all rows, and reports that it skipped
// them.
func (s *validators) runIfNeeded(b *columnar.Batch, values []arrow.Array, rows []int32, out operators.Output) (passed []int32, skipped bool) {
	if len(s.calls) == 0 || !s.compute.validating.Load() {
		return rows, true
	}
	return s.run(b, values, rows, out), false
}

// run returns the rows that pass, valid until the next call. values holds the results of the programs.
func (s *validators) run(b *columnar.Batch, values []arrow.Array, rows []int32, out operators.Output) []int32 {
	for _, k := range s.calls {
		s.args, s.failed = k.pick(s.args[:0], values), s.failed[:0]
		k.validator(s.args, rows, func(row int32, cause error) {
			s.failed = append(s.failed, row)
			out.RowError(b, row, cause)
		})
		if len(s.failed) > 0 {
			s.passed = slices.DeleteFunc(append(s.passed[:0], rows...), func(row int32) bool {
				_, failed := slices.BinarySearch(s.failed, row)
				return failed
			})
			rows = s.passed
		}
	}
	return rows
}
