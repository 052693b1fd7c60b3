package aggregate

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// sessionElements implements one count_distinct for sessions that span several panes.
//
// If elements moved on with their fragment, a session would cost the square of its length. So an
// element moves once, from its pane to the namespace carriedElements, and stays there until the
// session ends. Its key there is the session's name (the group's key and spanStart), then the value.
//
//  1. A fragment's elements are those in its pane and those carried under its name. They can overlap.
//  2. The count in a fragment's row is exact only if the session began in its pane.
type sessionElements struct {
	rows, elements *statestore.Tables
	seen           *statestore.Tables           // scratch
	word           uint32                       // of the count
	carried        map[string][]statestore.Slot // by session name; derived from state

	keys        statekey.Builder
	under       []statestore.Slot
	sel, fresh  []int32
	name, other []byte
	key         []byte
}

// carriedElements is a namespace that no pane has.
const carriedElements = columnar.MinTime

// openSessionElements returns the sessionElements of each count_distinct.
func openSessionElements(s *windowState, scratch *statestore.View) (all []*sessionElements, err error) {
	seen, err := scratch.Tables(elementSpace, elementLayout)
	if err != nil {
		return nil, err
	}
	for _, acc := range s.accs {
		d, ok := acc.(*aggfunc.Distinct)
		if !ok {
			continue
		}
		e := &sessionElements{rows: s.panes.rows, elements: s.panes.elements[len(all)], seen: seen, word: d.CountWord(), carried: map[string][]statestore.Slot{}}
		if t := e.elements.Lookup(carriedElements); t != nil {
			for _, slot := range t.Slots(nil) {
				e.key = t.Key(e.key[:0], slot)
				name := string(e.key[:columnar.KeyLen(e.key, s.compute.key)+8])
				e.carried[name] = append(e.carried[name], slot)
			}
		}
		all = append(all, e)
	}
	return all, nil
}

// carry keeps the elements of a fragment that is about to be merged into another.
func (e *sessionElements) carry(from, into fragment) error {
	e.begin(from, into)
	e.stagePane(from)
	for _, f := range [...]fragment{from, into} {
		if e.stageCarried(f) {
			if err := e.release(f); err != nil {
				return err
			}
		}
	}
	keys, sel, slots := e.keys.Args()
	var err error
	if e.fresh, err = e.elements.At(carriedElements).UpsertNew(keys, sel, slots, e.fresh[:0]); err != nil || len(e.fresh) == 0 {
		return err
	}
	list := slices.Grow(e.carried[string(e.name)], len(e.fresh))
	for _, j := range e.fresh {
		list = append(list, slots[j])
	}
	e.carried[string(e.name)] = list
	return nil
}

// count returns the number of distinct elements of a session's fragments.
func (e *sessionElements) count(parts ...fragment) (uint64, error) {
	e.begin(parts...)
	for _, f := range parts {
		e.stagePane(f)
		e.stageCarried(f)
	}
	keys, sel, slots := e.keys.Args()
	e.elements.At(carriedElements).FindAll(keys, sel, slots)
	e.sel = slices.DeleteFunc(append(e.sel[:0], sel...), func(i int32) bool { return slots[i] != 0 })
	n := len(e.carried[string(e.name)])
	if len(parts) == 1 {
		return uint64(n + len(e.sel)), nil
	}
	defer e.seen.Drop(0)
	seen := e.seen.At(0)
	err := seen.Upsert(keys, e.sel, slots)
	return uint64(n + seen.Len()), err
}

// release deletes the elements that are carried under a fragment's name.
func (e *sessionElements) release(f fragment) error {
	e.other = e.appendName(e.other[:0], f, e.start(f))
	t := e.elements.At(carriedElements)
	for _, slot := range e.carried[string(e.other)] {
		if err := t.Remove(slot); err != nil {
			return err
		}
	}
	delete(e.carried, string(e.other))
	return nil
}

// begin discards the staged elements, and names the session that the fragments form.
func (e *sessionElements) begin(parts ...fragment) {
	e.keys.Reset()
	start := uint64(0)
	for _, f := range parts {
		start = max(start, e.start(f))
	}
	e.name = e.appendName(e.name[:0], parts[0], start)
}

// stagePane stages the elements in a fragment's pane.
func (e *sessionElements) stagePane(f fragment) {
	if t := e.elements.Lookup(f.pane); t != nil {
		group := e.name[:len(e.name)-8]
		e.under = t.Under(e.rows.At(f.pane).Partition(f.slot), group, e.under[:0])
		e.stage(t, e.under, len(group))
	}
}

// stageCarried stages a fragment's carried elements, and reports true, if they are under another name
// than the session's. That takes a later run that finds a file with older data.
func (e *sessionElements) stageCarried(f fragment) bool {
	e.other = e.appendName(e.other[:0], f, e.start(f))
	if string(e.other) == string(e.name) {
		return false
	}
	slots := e.carried[string(e.other)]
	e.stage(e.elements.At(carriedElements), slots, len(e.other))
	return len(slots) > 0
}

// stage queues elements under the session's name. Their values begin after prefix bytes.
func (e *sessionElements) stage(t *statestore.Table, slots []statestore.Slot, prefix int) {
	for _, slot := range slots {
		e.key = t.Key(e.key[:0], slot)
		e.keys.Add(t.Partition(slot), e.name, e.key[prefix:])
	}
}

func (e *sessionElements) start(f fragment) uint64 {
	return e.rows.At(f.pane).Words()[f.slot+spanStart]
}

func (e *sessionElements) appendName(dst []byte, f fragment, start uint64) []byte {
	return binary.BigEndian.AppendUint64(e.rows.At(f.pane).Key(dst, f.slot), start)
}
