package aggregate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// sessionOrder finds the fragments of a closed pane in the order in which their gaps elapse. It takes the place of a
// timer for each session.
//
// A pane that is in memory is sorted in memory. A pane that is partly on disk is scanned once, in steps, to fill an
// index in the namespace of the pane. In each state partition the index has
//
//	last row's time (columnar.OrderedInt64), key -> nothing
//	scanKey                                      -> the key at which the scan continues; none when done
//
// If all of such a pane is due at once, as at the end of input, it is read in key order instead.
//
//  1. Each fragment that the scan has passed has an entry for the time of its last row. Other entries
//     are stale, and are skipped.
type sessionOrder struct {
	rows    *statestore.Tables
	index   *statestore.Tables // nil if elements occupy its space
	view    *statestore.View
	closing *windowCloser

	// These fields describe one pane, and can be rebuilt from state.
	pane       int64
	sorted     []statestore.Slot // the undecided fragments by last row; nil before they are sorted
	evictions  uint64            // rows.Evictions() when the fragments were sorted
	partitions []partitionOrder

	cursor       statestore.Cursor
	keys         statekey.Builder
	entries, due []statestore.Slot
	key, upTo    []byte
}

// partitionOrder records how far a state partition of a pane has been decided, so that range reads need not step over
// deleted rows.
type partitionOrder struct {
	indexed        bool   // the scan is known to be done
	fromRow, entry []byte // the first key that can be left in the pane, and in the index
}

const (
	// orderSpace is the state space of the index. It lies just below the space of traces.
	orderSpace = statestore.OperatorSpaces - 2
	// sessionPage is the number of fragments or elements that are handled at once.
	sessionPage = 4096
)

// scanKey is above all entries.
var scanKey = bytes.Repeat([]byte{0xff}, 8)

// decider merges or emits the first n of the given fragments, and removes them from their pane. n is less than
// len(slots) only with an error.
type decider func(slots []statestore.Slot) (n int, err error)

func (o *sessionOrder) open(s *windowState, v *statestore.View) (err error) {
	o.view = v
	o.rows = s.panes.rows
	o.closing = s.closing
	o.pane = columnar.MinTime
	o.partitions = make([]partitionOrder, len(v.Partitions()))
	if elementSpace+s.compute.elements <= orderSpace {
		o.index, err = v.Paged(orderSpace, statestore.Layout{Words: 1, Blobs: 1})
	}
	return err
}

// each calls decide with the fragments of a pane whose last row is at or before limit. all is set if that holds for
// every fragment. It reports whether the pane is known to be empty.
func (o *sessionOrder) each(pane, limit int64, all bool, decide decider) (empty bool, err error) {
	if pane != o.pane {
		o.pane, o.sorted = pane, nil
		clear(o.partitions)
	}
	t := o.rows.At(pane)
	if o.index == nil {
		if err := t.FetchAll(); err != nil {
			return false, err
		}
	}
	if !t.Partial() {
		return o.eachSorted(t, limit, decide)
	}
	o.sorted = nil
	for i, partition := range o.view.Partitions() {
		p := &o.partitions[i]
		if !p.indexed {
			if p.indexed, err = o.scan(t, partition, !all); err != nil {
				return false, err
			}
		}
		if p.indexed {
			err = o.eachIndexed(t, partition, &p.entry, limit, decide)
		} else {
			err = o.eachByKey(t, partition, &p.fromRow, decide)
		}
		if err != nil {
			return false, err
		}
	}
	return all, nil
}

func (o *sessionOrder) eachSorted(t *statestore.Table, limit int64, decide decider) (empty bool, err error) {
	w := t.Words()
	if o.sorted == nil || o.evictions != o.rows.Evictions() {
		o.sorted, o.evictions = t.Slots(nil), o.rows.Evictions()
		slices.SortFunc(o.sorted, func(a, b statestore.Slot) int { return cmp.Compare(w[a+spanLast], w[b+spanLast]) })
	}
	due := sort.Search(len(o.sorted), func(i int) bool { return w[o.sorted[i]+spanLast] > columnar.OrderedInt64(limit) })
	for due > 0 && err == nil {
		var n int
		n, err = decide(o.sorted[:min(due, sessionPage)])
		o.sorted, due = o.sorted[n:], due-n
	}
	return len(o.sorted) == 0, err
}

// first returns the fragment of a pane that is due next, if the pane is sorted in memory.
func (o *sessionOrder) first(pane int64) (slot statestore.Slot, known bool) {
	if pane != o.pane || len(o.sorted) == 0 || o.evictions != o.rows.Evictions() {
		return 0, false
	}
	return o.sorted[0], true
}

// eachByKey decides all fragments of a state partition, starting at the key *from, which it advances.
func (o *sessionOrder) eachByKey(t *statestore.Table, partition int32, from *[]byte, decide decider) (err error) {
	for {
		o.due, err = t.FetchRange(statestore.Span{Partition: partition, From: *from, Limit: sessionPage}, o.due[:0])
		if err != nil || len(o.due) == 0 {
			return err
		}
		o.key = t.Key(o.key[:0], o.due[len(o.due)-1])
		if _, err := decide(o.due); err != nil {
			return err
		}
		*from = statestore.After(o.key)
	}
}

// eachIndexed decides the due fragments of a state partition, starting at the index entry *from, which it advances.
func (o *sessionOrder) eachIndexed(t *statestore.Table, partition int32, from *[]byte, limit int64, decide decider) (err error) {
	index := o.index.At(o.pane)
	o.upTo = binary.BigEndian.AppendUint64(o.upTo[:0], columnar.OrderedInt64(limit+1))
	for more := true; more; more = len(o.entries) == sessionPage {
		o.entries, err = index.FetchRange(statestore.Span{Partition: partition, From: *from, To: o.upTo, Limit: sessionPage}, o.entries[:0])
		if err != nil || len(o.entries) == 0 {
			return err
		}
		if o.closing.shouldYield() {
			return operators.ErrUnfinished
		}
		if err := o.resolve(t, index); err != nil {
			return err
		}
		if _, err := decide(o.due); err != nil {
			return err
		}
		*from = index.Key((*from)[:0], o.entries[len(o.entries)-1])
		if err := removeAll(index, o.entries); err != nil {
			return err
		}
		o.closing.progressed = true
	}
	return nil
}

// resolve sets o.due to the fragments of o.entries.
func (o *sessionOrder) resolve(t, index *statestore.Table) error {
	o.keys.Reset()
	for _, entry := range o.entries {
		o.key = index.Key(o.key[:0], entry)
		o.keys.Add(index.Partition(entry), o.key[8:], nil)
	}
	keys, sel, slots := o.keys.Args()
	if err := t.Fetch(keys, sel, slots); err != nil {
		return err
	}
	o.due = o.due[:0]
	for i, slot := range slots {
		if o.key = index.Key(o.key[:0], o.entries[i]); slot != 0 && t.Words()[slot+spanLast] == binary.BigEndian.Uint64(o.key) {
			o.due = append(o.due, slot)
		}
	}
	return nil
}

// scan reports whether a state partition's index is complete. If needed is set, it first completes the index.
func (o *sessionOrder) scan(t *statestore.Table, partition int32, needed bool) (complete bool, err error) {
	index, span := o.index.At(o.pane), statestore.Span{Partition: partition}
	slot, begun, err := index.FetchKey(partition, scanKey)
	if err != nil {
		return false, err
	}
	if begun {
		span.From = slices.Clone(index.Blob(slot, 0))
	}
	if complete = begun && span.From == nil; complete || !needed {
		return complete, nil
	}
	c := &o.cursor
	for c.Open(t, span); c.Next(); o.closing.progressed = true {
		if o.closing.shouldYield() {
			return false, operators.ErrUnfinished
		}
		if err := cmp.Or(o.mark(index, partition, c.Rest()), o.enter(index, c.Page, c.Slots)); err != nil {
			return false, err
		}
	}
	if err := c.Err(); err != nil {
		return false, err
	}
	return true, o.mark(index, partition, nil)
}

// mark stores the key at which a partition's scan continues.
func (o *sessionOrder) mark(index *statestore.Table, partition int32, from []byte) error {
	slot, err := o.keys.UpsertOne(index, partition, scanKey)
	if err != nil {
		return err
	}
	return index.SetBlob(slot, 0, from)
}

// enter adds index entries for the given fragments of t.
func (o *sessionOrder) enter(index, t *statestore.Table, slots []statestore.Slot) error {
	o.keys.Reset()
	for _, slot := range slots {
		o.key = t.Key(binary.BigEndian.AppendUint64(o.key[:0], t.Words()[slot+spanLast]), slot)
		o.keys.Add(t.Partition(slot), o.key, nil)
	}
	_, err := o.keys.Upsert(index)
	return err
}

// update adds index entries for fragments that have received rows, if their pane has an index. A closed pane reopens
// when a later run has more `lateness`, or finds a file with older data.
func (o *sessionOrder) update(pane int64, t *statestore.Table, slots []statestore.Slot) error {
	if o.index == nil || o.index.Lookup(pane) == nil {
		return nil
	}
	return o.enter(o.index.At(pane), t, slots)
}

// removeAll removes the keys in some slots.
func removeAll(t *statestore.Table, slots []statestore.Slot) error {
	for _, slot := range slots {
		if err := t.Remove(slot); err != nil {
			return err
		}
	}
	return nil
}
