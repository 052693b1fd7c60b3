package aggfunc

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Accumulator computes one column of an aggregate. All its state is in the table. The
// result must be bit-identical for any order of values.
type Accumulator interface {
	// Add accumulates the values of arg at p.Rows. arg is nil for count().
	Add(p *Input, arg arrow.Array) error
	// Merge combines groups as if their rows had been added.
	Merge(m *Merge) error
	// Emit appends the results of slots to out. For a failed result it appends null and calls
	// fail with its index.
	Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(j int, cause error))
}

// SetCounter is an Accumulator that counts the elements of a set. Counts do not merge, so the elements do.
type SetCounter interface {
	// Set returns the index of the table of elements that Add fills.
	Set() int
	// AddElements adds the elements of another instance's set to the groups of p, and counts the new ones.
	AddElements(p *Input, elements []Element) error
}

// Element is a member of a group's set.
type Element struct {
	Row   int    // index in Input.Rows
	Value []byte // what follows the group's key in the element's
	Calls uint64 // in a shared set, a bit for each call that counts it
}

// Validator reports the rows that an accumulator would fail on, before any function has added them.
type Validator func(args []arrow.Array, rows []int32, fail func(row int32, cause error))

// ErrUnvalidated asks to repeat the epoch with a Validator.
var ErrUnvalidated = errors.New("rows are checked before they are added from now on")

// Location tells an accumulator where its state is.
type Location struct {
	Word    uint32          // index of its first word in a row
	Blob    int             // index of its first blob
	Element int             // index of its table of elements
	Key     []columnar.Kind // kinds of the group key, which prefixes each element
}

// Groups is the state of one window: a row per key, and for each call that keeps elements a
// table of them.
type Groups struct {
	Table    *statestore.Table
	Elements []*statestore.Table
	// Least is the least count below 0 with which an epoch has left an element of a Multiset, or 0.
	Least int64
}

// Input holds the rows of a batch that belong to one window.
type Input struct {
	Groups
	Batch   *columnar.Batch
	Keys    *columnar.Keys
	Rows    []int32           // physical rows
	Slots   []statestore.Slot // the group of each row
	By      arrow.Array       // the second argument of the call
	Args    []arrow.Array     // all its arguments
	Retract bool              // the rows are retractions
	// Unvalidated is set if the rows have skipped the call's Validator. Add returns ErrUnvalidated if one fails.
	Unvalidated bool

	whole   []int32 // see Split
	batches uint64  // counts the calls of Split
}

// timeRank returns a word that orders rows by event time. Without event time they all tie.
func (p *Input) timeRank(row int32) uint64 {
	if len(p.Batch.EventTime) == 0 {
		return 0
	}
	return columnar.OrderedInt64(p.Batch.EventTime[row])
}

// Split announces that, until its next call, all inputs are parts of the given rows of one batch. It is
// optional, and lets accumulators prepare the batch once.
func (p *Input) Split(rows []int32) {
	p.whole = rows
	p.batches++
}

// Locate sets the input to rows of b and finds or inserts the group of each.
func (p *Input) Locate(b *columnar.Batch, rows []int32) error {
	p.Batch = b
	p.Keys = b.Keys
	p.Rows = rows
	p.Slots = slices.Grow(p.Slots[:0], len(rows))[:len(rows)]
	return p.Table.Upsert((*statestore.Keys)(b.Keys), rows, p.Slots)
}

// Merge describes a merge between two windows: group Src[i] of From is merged into Dst[i] of Into.
type Merge struct {
	Into, From Groups
	Dst, Src   []statestore.Slot
}

// Locate finds or inserts the destination of each source group.
func (m *Merge) Locate() error {
	m.Dst = slices.Grow(m.Dst[:0], len(m.Src))[:len(m.Src)]
	return m.Into.Table.UpsertFrom(m.From.Table, m.Src, m.Dst)
}
