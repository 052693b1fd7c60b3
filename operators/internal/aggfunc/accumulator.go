package aggfunc

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// accumulator is one computed column of a running aggregate. Its state is in the
// table; it has none of its own. Whatever the order in which values are added, the
// result is the same, to the last bit.
type Accumulator interface {
	// add takes in the values of arg, which is nil for count(), at p.rows.
	Add(p *Input, arg arrow.Array) error
	// merge takes states in, as if the rows behind them had been added.
	Merge(m *Merge) error
	// emit appends the results of slots to out; for one that does not exist it appends
	// null and calls fail with its index.
	Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(j int, cause error))
}

// place is where an accumulator has its state.
type Location struct {
	Word    uint32          // index of its first word in a row
	Blob    int             // index of its first blob
	Element int             // index of its table of elements
	Key     []columnar.Kind // of the groups, whose keys elements begin with
}

// groups is the state of one window: a row per key, and for each call that keeps
// elements a table of them.
type Groups struct {
	Table    *statestore.Table
	Elements []*statestore.Table
}

// part is the rows of a batch that go into one window.
type Input struct {
	Groups
	Batch   *columnar.Batch
	Keys    *columnar.Keys
	Rows    []int32           // physical rows
	Slots   []statestore.Slot // where each row's key has its state
	By      arrow.Array       // the second argument of the call
	Retract bool              // the rows are taken back
}

// locate sets the input to rows of b and finds or inserts the group of each.
func (p *Input) Locate(b *columnar.Batch, rows []int32) error {
	p.Batch, p.Keys, p.Rows = b, b.Keys, rows
	p.Slots = slices.Grow(p.Slots[:0], len(rows))[:len(rows)]
	return p.Table.Upsert((*statestore.Keys)(b.Keys), rows, p.Slots)
}

// merging is keys that two windows have: the state of src[i] in from is to become part
// of that of dst[i] in into.
type Merge struct {
	Into, From Groups
	Dst, Src   []statestore.Slot
	Partial    bool // from has more keys, perhaps many
}

// locate finds or inserts the destination of each source group.
func (m *Merge) Locate() error {
	m.Dst = slices.Grow(m.Dst[:0], len(m.Src))[:len(m.Src)]
	return m.Into.Table.UpsertFrom(m.From.Table, m.Src, m.Dst)
}
