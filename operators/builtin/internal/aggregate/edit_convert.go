package aggregate

import (
	"bytes"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// converter copies the state of one task into the layout of edited calls, a page at a time.
//
// It works on three views: the stored state (From), the new state (To), and the state computed by a replay of the
// remaining input (Replay). The stored state decides which groups exist. A kept call gets its words, blobs and elements
// from the stored group, and an added call from the same group of the replay. State that does not depend on the calls
// is copied unchanged.
type converter struct {
	*edit
	operator.Conversion
	lack operator.Lack

	claimed     [statestore.OperatorSpaces]bool // the spaces whose contents depend on the calls, in either layout
	cursor      statestore.Cursor
	keys, found statekey.Builder
	slots       []statestore.Slot
}

// group is a row of a table. Its table is nil if the group is missing.
type group struct {
	table *statestore.Table
	slot  statestore.Slot
}

func groupAt(t *statestore.Table, s statestore.Slot) group {
	if s == 0 {
		return group{}
	}
	return group{t, s}
}

func (g group) words() []uint64 { return g.table.Words()[g.slot:] }

// coverage is how many of a stored group's rows the replay has.
type coverage uint8

const (
	foreignRows coverage = iota // the replayed group also has rows of another stored group, and cannot be used
	someRows
	allRows
)

// coverageFunc returns the coverage of the stored group old in a namespace. replayed.table is nil if the replay lacks
// the group.
type coverageFunc func(ns int64, old, replayed group) coverage

// spaceTables holds the tables of one state space in the three views. replay is nil if there is no replay.
type spaceTables struct{ from, to, replay *statestore.Tables }

// open opens a space whose contents depend on the calls.
func (v *converter) open(space uint8, was, now statestore.Layout) (f spaceTables, err error) {
	v.claimed[space] = true
	if f.from, err = v.From.Paged(space, was); err != nil {
		return f, err
	}
	if f.to, err = v.To.Paged(space, now); err == nil && v.Replay != nil {
		f.replay, err = v.Replay.Paged(space, now)
	}
	return f, err
}

// eachPage calls fn with all rows of a family of tables, and commits by calling v.Step after each page.
func (v *converter) eachPage(family *statestore.Tables, fn func(ns int64, page *statestore.Table, slots []statestore.Slot) error) error {
	c := &v.cursor
	for _, ns := range family.Namespaces(nil) {
		for _, partition := range v.From.Partitions() {
			for span := (statestore.Span{Partition: partition}); family.Lookup(ns) != nil; span.From = bytes.Clone(c.Rest()) {
				c.Open(family.Lookup(ns), span)
				if !c.Next() {
					break
				}
				if err := fn(ns, c.Page, c.Slots); err != nil {
					return err
				}
				if err := v.Step(); err != nil {
					return err
				}
				if c.Last() {
					break
				}
			}
			if err := c.Err(); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachRow creates a row in f.to for each one in f.from, and lets fill set its value.
func (v *converter) eachRow(f spaceTables, fill func(ns int64, to, old, replayed group) error) error {
	return v.eachPage(f.from, func(ns int64, page *statestore.Table, slots []statestore.Slot) error {
		var replay *statestore.Table
		if f.replay != nil {
			replay = f.replay.Lookup(ns)
		}
		found, err := v.found.FetchFrom(replay, page, slots)
		if err != nil {
			return err
		}
		to := f.to.At(ns)
		v.slots = append(v.slots[:0], slots...)
		if err := to.UpsertFrom(page, slots, v.slots); err != nil {
			return err
		}
		for i, s := range slots {
			if err := fill(ns, group{to, v.slots[i]}, group{page, s}, groupAt(replay, found[i])); err != nil {
				return err
			}
		}
		return nil
	})
}

// groups converts the groups in a space, and their elements in the following ones.
func (v *converter) groups(space uint8, covered coverageFunc) error {
	f, err := v.open(space, v.was.layout, v.now.layout)
	if err != nil {
		return err
	}
	adds := v.adds()
	err = v.eachRow(f, func(ns int64, to, old, replayed group) error {
		if err := v.copyKeptCalls(to, old); err != nil || !adds {
			return err
		}
		return v.fillAddedCalls(to, replayed, covered(ns, old, replayed))
	})
	if err != nil {
		return err
	}
	return v.elements(space+elementSpace, f, covered)
}

// copyKeptCalls copies a group's reserved words and the state of the calls that the edit keeps.
func (v *converter) copyKeptCalls(to, old group) error {
	copy(to.words()[:v.now.reserved], old.words())
	for i, from := range v.from {
		k := &v.now.calls[i]
		if from == nil {
			continue
		}
		if err := copyCall(to, k, old, from); err != nil {
			return err
		}
		if k.masked && from.masked {
			to.words()[k.mask] = old.words()[from.mask]
		}
	}
	return nil
}

// fillAddedCalls copies the state of the added calls from the replayed group, and masks them if the replay lacks rows.
func (v *converter) fillAddedCalls(to, replayed group, has coverage) error {
	if has != allRows {
		v.lack = max(v.lack, operator.LacksUnreplayed)
	}
	if has == foreignRows {
		v.lack = operator.LacksStored
	}
	for i, from := range v.from {
		k := &v.now.calls[i]
		if from != nil {
			continue
		}
		if k.masked && has != allRows {
			to.words()[k.mask] = 1
		}
		// previous has no mask: without state it is null until the key has had enough new rows.
		if replayed.table == nil || has == foreignRows || has == someRows && k.function == previousFunction {
			continue
		}
		if err := copyCall(to, k, replayed, k); err != nil {
			return err
		}
	}
	return nil
}

// copyCall copies the words and blobs of the call of in the group from, to the call k in the group to. k has more of
// them if it is an excerpt of the other. Of a different excerpt, k gets only a list that is still whole; see repick.
func copyCall(to group, k *call, from group, of *call) error {
	words, blobs := of.plan.Words, of.plan.Blobs
	if k.repicks(of) {
		if !aggfunc.HasWholeList(from.words()[of.location.Word:]) {
			return nil
		}
		words, blobs = 1, 1
	}
	copy(to.words()[k.location.Word:][:words], from.words()[of.location.Word:])
	for i := range blobs {
		if err := to.table.SetBlob(to.slot, k.location.Blob+i, from.table.Blob(from.slot, of.location.Blob+i)); err != nil {
			return err
		}
	}
	return nil
}

// copyUnclaimed copies, unchanged, the spaces that no conversion has claimed and the plain values in the namespaces
// that keep accepts (all, if keep is nil). waiting lists the spaces of buffered rows. Such rows are older than the
// added calls, so finding any sets v.lack.
func (v *converter) copyUnclaimed(keep func(ns int64) bool, waiting ...uint8) error {
	return v.To.CopyFrom(v.From, func(space uint8, ns int64) bool {
		if space >= statestore.OperatorSpaces {
			return keep == nil || keep(ns)
		}
		if !v.claimed[space] && v.adds() && bytes.IndexByte(waiting, space) >= 0 {
			v.lack = operator.LacksStored
		}
		return !v.claimed[space]
	}, v.Step)
}

// coverageByCount is the coverageFunc for groups whose first word counts their rows.
func (v *converter) coverageByCount(_ int64, old, replayed group) coverage {
	rows := uint64(0)
	if replayed.table != nil {
		rows = replayed.words()[0]
	}
	if old.words()[0] == 0 || v.SameRows && rows == old.words()[0] {
		return allRows
	}
	return someRows
}

// convertTotals converts the state of an aggregate without a window.
func convertTotals(v *converter) error {
	if err := v.groups(rowSpace, v.coverageByCount); err != nil {
		return err
	}
	return v.copyUnclaimed(nil, table.WaitingSpaces()...)
}
