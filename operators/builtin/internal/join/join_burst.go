package join

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// One change can have thousands of results, and one epoch can bring thousands of changes. The operators downstream of
// the join would have to hold all those results until the epoch commits. So a join measures its extra results, its
// burst. When the burst is full, the join stops between two changes, leaves the remaining changes in state, and returns
// operators.ErrUnfinished.

// burst is the size of the extra results that a join has produced in the open epoch. The first result of each change
// does not count, because the epoch has had room for the change itself.
type burst struct {
	view  *statestore.View
	bytes int
}

// resultOverhead estimates the bytes that a result needs in a downstream operator, besides its values.
const resultOverhead = 64

func (b *burst) add(resultBytes int) { b.bytes += resultBytes + resultOverhead }
func (b *burst) full() bool          { return b.view.OutputFull(b.bytes) }

// errBurstFull ends a loop over changes.
var errBurstFull = errors.New("the burst is full")

// unfinished returns operators.ErrUnfinished if any changes are left.
func unfinished(left bool) error {
	if left {
		return operators.ErrUnfinished
	}
	return nil
}

// rowsFrom returns the selected rows of a batch without the first n.
func rowsFrom(b *columnar.Batch, n int) *columnar.Batch {
	return b.Select(slices.Collect(b.Selected())[n:])
}
