package aggregate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// sessionElements implements one count_distinct for sessions that span several panes.
//
// If elements moved from pane to pane with their fragment, a session would cost the square of its length. So an element
// moves once, from its pane to the namespace carriedElements, and stays there until the session ends. Its key there is
// the session's name, followed by the value. A session's name is the group's key and its spanStart word.
//
// A session can have more elements than fit in memory or in an epoch, so they are moved (drain) and
// deleted (sweep) a page at a time.
//
//  1. A fragment's elements are in its pane or carried under its name. An element can be in both places.
//  2. The count in a fragment's row is exact only if the session began in its pane.
//  3. The elements under a name in releasedElements belong to no session.
type sessionElements struct {
	rows, elements *statestore.Tables
	word           uint32 // the index of the count's word in a group
	view           *statestore.View
	closing        *windowCloser
	seen           *statestore.Tables // scratch: the union of several fragments' elements
	sizes          *statestore.Table  // scratch: by name, the number of carried elements if it reaches manyElements
	lists          carriedLists

	// removedTo is the last key of the last full page that was removed from the namespace removedIn. The next range
	// read starts there, so that it does not step over the deleted keys again.
	removedTo []byte
	removedIn int64

	keys, one    statekey.Builder
	cursor       statestore.Cursor
	rest         []statestore.Slot // the elements that drain has left in the pane
	under, found []statestore.Slot
	sel, fresh   []int32
	name, other  []byte
	key          []byte
}

// Namespaces that no pane has.
const (
	carriedElements = columnar.MinTime + iota
	releasedElements
)

// manyElements is the number of carried elements from which a session's count is cached, so that early results do not
// count the elements in every epoch.
const manyElements = 32

// openSessionElements returns the sessionElements of each count_distinct.
func openSessionElements(s *windowState, v, scratch *statestore.View) (all []*sessionElements, err error) {
	seen, err := scratch.Tables(elementSpace, statestore.Layout{})
	if err != nil {
		return nil, err
	}
	sizes, err := scratch.Tables(elementSpace+1, statestore.Layout{Words: 1})
	if err != nil {
		return nil, err
	}
	for _, acc := range s.accs {
		if d, ok := acc.(*aggfunc.Distinct); ok {
			i := len(all)
			all = append(all, &sessionElements{rows: s.panes.rows, elements: s.panes.elements[i], word: d.CountWord(), view: v, closing: s.closing, seen: seen, sizes: sizes.At(int64(i)),
				lists: carriedLists{view: v, scratch: scratch, elements: s.panes.elements[i], key: s.compute.key}})
		}
	}
	return all, nil
}

// drain moves a fragment's elements out of its pane until less than a page is left. It must succeed
// before carry or finish.
func (e *sessionElements) drain(f fragment) (err error) {
	t := e.elements.Lookup(f.pane)
	for e.rest = e.rest[:0]; t != nil; e.closing.progressed = true {
		if e.closing.shouldYield() {
			return operators.ErrUnfinished
		}
		e.begin(f)
		if e.rest, err = e.page(f.pane, e.partition(f), e.group(), e.rest[:0]); err != nil || len(e.rest) < sessionPage {
			return err
		}
		e.stage(t, e.rest, len(e.group()))
		if err := cmp.Or(e.insert(e.partition(f)), e.remove(f.pane, e.rest)); err != nil {
			return err
		}
	}
	return nil
}

// carry moves the elements of a fragment that is about to be merged into another to carriedElements, under the name of
// the merged session.
func (e *sessionElements) carry(from, into fragment) error {
	e.begin(from, into)
	e.stage(e.elements.Lookup(from.pane), e.rest, len(e.group()))
	for _, f := range [...]fragment{from, into} {
		renamed, err := e.stageCarried(f, f == from)
		if renamed && err == nil {
			_, err = e.release(e.partition(f), e.other)
		}
		if err != nil {
			return err
		}
	}
	return e.insert(e.partition(from))
}

// finish returns the number of distinct elements of a session, given its last fragment, and deletes the session's
// carried elements.
func (e *sessionElements) finish(f fragment) (uint64, error) {
	e.begin(f)
	e.stage(e.elements.Lookup(f.pane), e.rest, len(e.group()))
	if err := e.selectUncarried(); err != nil {
		return 0, err
	}
	n, err := e.release(e.partition(f), e.name)
	return n + uint64(len(e.sel)), err
}

// count returns the number of distinct elements of an open session's fragments.
func (e *sessionElements) count(parts ...fragment) (uint64, error) {
	e.begin(parts...)
	partition := e.partition(parts[0])
	for i, f := range parts {
		err := e.each(f.pane, partition, e.group(), func(t *statestore.Table, slots []statestore.Slot) { e.stage(t, slots, len(e.group())) })
		if err == nil {
			_, err = e.stageCarried(f, i == 0)
		}
		if err != nil {
			return 0, err
		}
	}
	n, err := e.size(partition, e.name)
	if err = cmp.Or(err, e.selectUncarried()); err != nil || len(parts) == 1 {
		return n + uint64(len(e.sel)), err
	}
	defer e.seen.Drop(0)
	seen := e.seen.At(0)
	keys, _, slots := e.keys.Args()
	err = seen.Upsert(keys, e.sel, slots)
	return n + uint64(seen.Len()), err
}

// insert adds the staged elements to carriedElements.
func (e *sessionElements) insert(partition int32) error {
	listed, err := e.lists.usable()
	if err != nil {
		return err
	}
	keys, sel, slots := e.keys.Args()
	e.fresh, err = e.elements.At(carriedElements).UpsertNew(keys, sel, slots, e.fresh[:0])
	if slot, known := e.sizes.Find(partition, e.name); known {
		e.sizes.Words()[slot] += uint64(len(e.fresh))
	}
	if err != nil || !listed || len(e.fresh) == 0 {
		return err
	}
	for i, j := range e.fresh {
		slots[i] = slots[j]
	}
	return e.lists.add(e.name, slots[:len(e.fresh)]...)
}

// selectUncarried sets e.sel to the staged elements that are not carried.
func (e *sessionElements) selectUncarried() error {
	keys, sel, slots := e.keys.Args()
	err := e.elements.At(carriedElements).Fetch(keys, sel, slots)
	e.sel = slices.DeleteFunc(append(e.sel[:0], sel...), func(i int32) bool { return slots[i] != 0 })
	return err
}

// size returns the number of elements that are carried under a name.
func (e *sessionElements) size(partition int32, name []byte) (n uint64, err error) {
	if listed, err := e.lists.usable(); listed || err != nil {
		return uint64(len(e.lists.of(name))), err
	}
	if slot, known := e.sizes.Find(partition, name); known {
		return e.sizes.Words()[slot], nil
	}
	err = e.each(carriedElements, partition, name, func(_ *statestore.Table, slots []statestore.Slot) { n += uint64(len(slots)) })
	if err != nil || n < manyElements || e.view.Pressed() {
		return n, err
	}
	slot, err := e.one.UpsertOne(e.sizes, partition, name)
	if err == nil {
		e.sizes.Words()[slot] = n
	}
	return n, err
}

// release deletes the elements that are carried under a name, and returns their number. It deletes at most a page
// itself, and leaves the others to sweep.
func (e *sessionElements) release(partition int32, name []byte) (n uint64, err error) {
	listed, err := e.lists.usable()
	if err != nil {
		return 0, err
	}
	if list := e.lists.of(name); listed && len(list) < sessionPage {
		return uint64(len(list)), cmp.Or(removeAll(e.elements.At(carriedElements), list), e.lists.forget(name))
	}
	if e.under, err = e.page(carriedElements, partition, name, e.under[:0]); err != nil {
		return 0, err
	}
	if n = uint64(len(e.under)); n == sessionPage {
		if _, err = e.one.UpsertOne(e.elements.At(releasedElements), partition, name); err == nil {
			n, err = e.size(partition, name)
		}
	}
	if slot, known := e.sizes.Find(partition, name); known && err == nil {
		err = e.sizes.Remove(slot)
	}
	return n, cmp.Or(err, e.remove(carriedElements, e.under), e.lists.forget(name))
}

// sweep deletes the elements that release has left.
func (e *sessionElements) sweep() error {
	released := e.elements.Lookup(releasedElements)
	if released == nil {
		return nil
	}
	for _, partition := range e.view.Partitions() {
		names, err := released.FetchRange(statestore.Span{Partition: partition}, nil)
		if err != nil {
			return err
		}
		for _, name := range names {
			e.other = released.Key(e.other[:0], name)
			if err := e.sweepUnder(partition, e.other); err != nil {
				return err
			}
			if err := released.Remove(name); err != nil {
				return err
			}
		}
	}
	e.elements.Drop(releasedElements)
	return nil
}

func (e *sessionElements) sweepUnder(partition int32, name []byte) (err error) {
	for more := true; more; more = len(e.under) == sessionPage {
		if e.closing.shouldYield() {
			return operators.ErrUnfinished
		}
		if e.under, err = e.page(carriedElements, partition, name, e.under[:0]); err != nil {
			return err
		}
		if err := e.remove(carriedElements, e.under); err != nil {
			return err
		}
		e.closing.progressed = true
	}
	return nil
}

// page appends to dst the first page of the elements in a namespace that begin with prefix.
func (e *sessionElements) page(ns int64, partition int32, prefix []byte, dst []statestore.Slot) ([]statestore.Slot, error) {
	span := statestore.Prefixed(partition, prefix)
	span.Limit = sessionPage
	if ns == e.removedIn && bytes.HasPrefix(e.removedTo, prefix) {
		span.From = e.removedTo
	}
	return e.elements.At(ns).FetchRange(span, dst)
}

// remove deletes the elements that page has returned.
func (e *sessionElements) remove(ns int64, slots []statestore.Slot) error {
	t := e.elements.At(ns)
	if len(slots) == sessionPage {
		e.removedIn, e.removedTo = ns, t.Key(e.removedTo[:0], slots[len(slots)-1])
	}
	return removeAll(t, slots)
}

// each calls fn with pages of the elements in a namespace that begin with prefix. It keeps none in memory.
func (e *sessionElements) each(ns int64, partition int32, prefix []byte, fn func(t *statestore.Table, slots []statestore.Slot)) error {
	t := e.elements.Lookup(ns)
	if t == nil {
		return nil
	}
	if !t.Partial() {
		e.found = t.Under(partition, prefix, e.found[:0])
		fn(t, e.found)
		return nil
	}
	c := &e.cursor
	for c.Open(t, statestore.Prefixed(partition, prefix)); c.Next(); {
		fn(c.Page, c.Slots)
	}
	return c.Err()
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

// group returns the key of the session that begin has named.
func (e *sessionElements) group() []byte { return e.name[:len(e.name)-8] }

// stageCarried stages a fragment's carried elements and reports true, if they are stored under a name (e.other) that
// differs from the session's name. That happens only when a later run finds a file with older data. A fragment that
// begins in its pane has no carried elements, unless drained is set because drain may have moved some.
func (e *sessionElements) stageCarried(f fragment, drained bool) (found bool, err error) {
	if !drained && !continued(e.rows.At(f.pane).Words()[f.slot:]) {
		return false, nil
	}
	if e.other = e.appendName(e.other[:0], f, e.start(f)); bytes.Equal(e.other, e.name) {
		return false, nil
	}
	err = e.each(carriedElements, e.partition(f), e.other, func(t *statestore.Table, slots []statestore.Slot) {
		e.stage(t, slots, len(e.other))
		found = found || len(slots) > 0
	})
	return found, err
}

// stage queues elements in e.keys under the session's name. An element's value follows the first prefix bytes of its
// key.
func (e *sessionElements) stage(t *statestore.Table, slots []statestore.Slot, prefix int) {
	for _, slot := range slots {
		e.key = t.Key(e.key[:0], slot)
		e.keys.Add(t.Partition(slot), e.name, e.key[prefix:])
	}
}

func (e *sessionElements) partition(f fragment) int32 { return e.rows.At(f.pane).Partition(f.slot) }

func (e *sessionElements) start(f fragment) uint64 {
	return e.rows.At(f.pane).Words()[f.slot+spanStart]
}

func (e *sessionElements) appendName(dst []byte, f fragment, start uint64) []byte {
	return binary.BigEndian.AppendUint64(e.rows.At(f.pane).Key(dst, f.slot), start)
}
