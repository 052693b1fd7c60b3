package aggfunc

import (
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Tracker computes a function over trailing windows by following the rows that enter and leave. It
// replaces accumulators whose state is too large to be merged for every row.
//
// Rows are numbered from 1, and numbers are reused. A tracker has one word of each key, initially
// zero, which its methods receive as state.
type Tracker interface {
	// Take gives a row its value. It leaves the function's part of the row's partial aggregate empty.
	Take(row int32, r *TrackedRow) error
	// Enter adds a row, after Take, to its key's window.
	Enter(state *uint64, row int32)
	// Leave reverses Enter and frees the row's number.
	Leave(state *uint64, row int32) error
	// Emit appends the result of a window for acc, which is the tracked accumulator or shares its state.
	Emit(acc Accumulator, state uint64, out *columnar.Buffer)
}

// TrackedRow is a row on its way into a trailing window.
type TrackedRow struct {
	Table     *statestore.Table
	Partial   statestore.Slot // the aggregate of this row alone
	Partition int32
	Key       []byte
}

// TrackerMemory is where a tracker keeps what it derives.
type TrackerMemory struct {
	View     *statestore.View  // a scratch view, to be charged
	Elements *statestore.Table // of its own, with TrackedLayout
}

// Tracked is an accumulator that needs a Tracker in trailing windows.
type Tracked interface{ Track(TrackerMemory) Tracker }

// takeOnly empties a list of at most one word, and returns that word.
func (l wordList) takeOnly(t *statestore.Table, s statestore.Slot) (word uint64, found bool, err error) {
	if t.Words()[s+l.used] == 0 {
		return 0, false, nil
	}
	word, t.Words()[s+l.used] = l.words(t, s).at(0), 0
	return word, true, t.SetBlob(s, l.blob, nil)
}

// growTo extends a slice to include an index, and charges the view for size bytes per element.
func growTo[T any](s *[]T, index int32, size int64, v *statestore.View) error {
	if int(index) < len(*s) {
		return nil
	}
	had := cap(*s)
	*s = append(*s, make([]T, int(index)+1-len(*s))...)
	if cap(*s) == had {
		return nil
	}
	return v.Charge(size * int64(cap(*s)-had))
}
