package builtin

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// accumulator is one computed column of a running aggregate. Its state is in the
// table; it has none of its own. Whatever the order in which values are added, the
// result is the same, to the last bit.
type accumulator interface {
	// add takes in the values of arg, which is nil for count(), at p.rows.
	add(p *part, arg arrow.Array) error
	// merge takes states in, as if the rows behind them had been added.
	merge(m *merging) error
	// emit appends the results of slots to out; for one that does not exist it appends
	// null and calls fail with its index.
	emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(j int, cause error))
}

// place is where an accumulator has its state.
type place struct {
	word    uint32          // index of its first word in a row
	blob    int             // index of its first blob
	element int             // index of its table of elements
	key     []columnar.Kind // of the groups, whose keys elements begin with
}

// groups is the state of one window: a row per key, and for each call that keeps
// elements a table of them.
type groups struct {
	table    *statestore.Table
	elements []*statestore.Table
}

// part is the rows of a batch that go into one window.
type part struct {
	groups
	batch *columnar.Batch
	keys  *columnar.Keys
	rows  []int32           // physical rows
	slots []statestore.Slot // where each row's key has its state
	by    arrow.Array       // the second argument of the call
	back  bool              // the rows are taken back
}

// locate sets the input to rows of b and finds or inserts the group of each.
func (p *part) locate(b *columnar.Batch, rows []int32) error {
	p.batch, p.keys, p.rows = b, b.Keys, rows
	p.slots = slices.Grow(p.slots[:0], len(rows))[:len(rows)]
	return p.table.Upsert((*statestore.Keys)(b.Keys), rows, p.slots)
}

// merging is keys that two windows have: the state of src[i] in from is to become part
// of that of dst[i] in into.
type merging struct {
	into, from groups
	dst, src   []statestore.Slot
	some       bool // from has more keys, perhaps many
}

// locate finds or inserts the destination of each source group.
func (m *merging) locate() error {
	m.dst = slices.Grow(m.dst[:0], len(m.src))[:len(m.src)]
	return m.into.table.UpsertFrom(m.from.table, m.src, m.dst)
}
