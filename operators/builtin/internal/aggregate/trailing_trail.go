package aggregate

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// trail computes sliding windows per row. It holds each key's recent rows in memory: the rows in the window of the
// key's last row, which may also be in the window of its next row. It is derived from the state that a trailHistory
// keeps.
//
// It uses the two-stacks algorithm instead of recomputing each window. Every row has a
// partial aggregate. Up to a split, each partial is merged with all later ones; after the
// split there is one running partial. A window is the merge of two partials.
//
//	rows         1    2    3    4 | 5   6
//	states     1-4  2-4  3-4    4 |
//	recent                        | 5-6       the window of rows 3 to 6 is 3-4 and 5-6
//
// When the window's start passes the split, the split moves to the last row. Each row is merged a few times, however
// long the window. Functions need not support retraction, which could not be exact for floats. Functions with large
// partials, such as sets and histograms, use an aggfunc.Tracker instead.
//
//  1. Rows arrive in window order (event time, or row number within the key), so a window's
//     rows are contiguous.
//  2. Stored rows are restored only when input reaches their time, because a later run can find
//     a file with older data.
//  3. A merged partial covers its row and all later rows up to the split. The row's own
//     partial then exists only in state.
type trail struct {
	window window.Trailing
	accs   []aggfunc.Accumulator
	states partials
	keys   *statestore.Table // per key: the words below, then one per tracker
	rows   []trailRow        // index 0 is unused
	unused []int32           // free list for rows

	paneLength int64        // the length of the panes in visits; 0 if idle keys are not evicted
	visits     []trailVisit // by ascending pane
	queued     trailQueue

	batch  columnar.Batch // see begin
	values []arrow.Array
	// restarts marks the rows of the batch whose key has expired since its previous row. It is nil if keys never
	// expire.
	restarts []bool

	trackers   []aggfunc.Tracker
	tracked    []trackedCall   // by call
	distinct   []trailDistinct // the trackers of count_distinct, whose values are stored after the partial
	trackedRow aggfunc.TrackedRow
	slot       [1]statestore.Slot
	scratch    *statestore.View
	slots      []statestore.Slot // the key of each row in process
	lifted     []statestore.Slot
	walk       []int32
	entry      []byte
	one        statekey.Builder
	merged     statestore.Slot // the partial last returned by result
}

// trailWriter stores the entry of a batch's row.
type trailWriter func(keys *columnar.Keys, row int32, at int64, entry []byte) error

// trailOutput receives the results of rows: a value in each call's buffer. A result that fails is null, and is reported
// to fail.
type trailOutput struct {
	results []*columnar.Buffer
	fail    func(row int32, call int, cause error)
}

// The words of a key in trail.keys. The first three are indexes into trail.rows.
const (
	trailHead   = iota // the key's oldest row
	trailTail          // the key's newest row
	trailSplit         // the last of the older rows; 0 if there are none
	trailRecent        // the partial of the rows after the split
	trailAt            // the time or number of the newest row
	trailSeen          // the pane of the last row
	trailWords
)

// trailRow is a row of a trail.
type trailRow struct {
	at     int64 // event time, or the row's number within its key
	next   int32 // the next row of the same key
	state  statestore.Slot
	merged bool // state covers all later rows up to the split
}

// trailRowBytes is the memory that a trailRow takes.
const trailRowBytes = 24

// trailVisit records that a key has rows in a pane, so that idle keys can be evicted.
type trailVisit struct {
	pane int64
	key  statestore.Slot
}

// trackedCall is a call's own accumulator and the index of its tracker. Both are zero for a call
// that is computed from partials.
type trackedCall struct {
	acc     aggfunc.Accumulator
	tracker int
}

type trailDistinct struct {
	*aggfunc.TrailingDistinct
	arg int // index of the argument's program
}

func newTrail(w window.Trailing, c *computation) trail {
	return trail{window: w, accs: c.accumulators(), states: partials{compute: c}}
}

// Spaces of the scratch state.
const (
	trailStates = iota
	trailKeys
	trailElements // a namespace per tracker
)

// reset empties the trail and frees its memory, which it takes from the budget of v. paneLength is
// the precision with which evict finds idle keys; with 0 it finds none.
func (t *trail) reset(v *statestore.View, paneLength int64) error {
	t.discard()
	*t = trail{window: t.window, accs: t.accs, batch: t.batch, values: t.values, restarts: t.restarts, paneLength: paneLength, scratch: v.Scratch(), rows: make([]trailRow, 1),
		states: partials{compute: t.states.compute, accs: slices.Clone(t.accs), part: t.states.part}}
	if err := t.states.open(t.scratch, trailStates); err != nil {
		return err
	}
	if err := t.openTrackers(); err != nil {
		return err
	}
	keys, err := t.scratch.Tables(trailKeys, statestore.Layout{Words: trailWords + len(t.trackers)})
	if err != nil {
		return err
	}
	t.keys = keys.At(0)
	return nil
}

// openTrackers creates a tracker for each call that needs one, or shares an earlier call's tracker.
func (t *trail) openTrackers() error {
	elements, err := t.scratch.Tables(trailElements, aggfunc.TrackedLayout)
	if err != nil {
		return err
	}
	c := t.states.compute
	t.tracked = make([]trackedCall, len(c.calls))
	for i, acc := range t.states.accs {
		if tried, ok := acc.(nullOnError); ok { // no tracked result fails
			acc = tried.Accumulator
		}
		tracked, ok := acc.(aggfunc.Tracked)
		if !ok {
			continue
		}
		if c.calls[i].shared {
			t.tracked[i] = trackedCall{acc, t.tracked[c.sharedWith(i)].tracker}
			continue
		}
		tracker := tracked.Track(aggfunc.TrackerMemory{View: t.scratch, Elements: elements.At(int64(i))})
		t.tracked[i], t.trackers = trackedCall{acc, len(t.trackers)}, append(t.trackers, tracker)
		if d, ok := tracker.(*aggfunc.TrailingDistinct); ok {
			t.distinct, t.states.accs[i] = append(t.distinct, trailDistinct{d, c.calls[i].arg}), nil
		}
	}
	return nil
}

func (t *trail) discard() {
	if t.scratch != nil {
		t.scratch.Discard()
	}
}

// size returns the number of rows.
func (t *trail) size() int { return len(t.rows) - 1 - len(t.unused) }

// last returns the time or number of a key's last row, if the trail has the key.
func (t *trail) last(partition int32, key []byte) (at int64, found bool) {
	slot, found := t.keys.Find(partition, key)
	if !found {
		return 0, false
	}
	return int64(t.keys.Words()[slot+trailAt]), true
}

// begin sets the dense batch that process reads from. rows lists its rows, and values holds the programs' results. The
// functions first() and last() break ties by ranks.
func (t *trail) begin(b *columnar.Batch, rows []int32, values []arrow.Array, restarts []bool, ranks *columnar.Positions) {
	t.batch = *b
	t.values = values
	t.restarts = restarts
	t.batch.Pos = ranks
	t.states.part.Split(rows)
}

// process adds some rows of the batch, in window order, stores them, and appends each row's results to out.
func (t *trail) process(rows []int32, store trailWriter, out trailOutput) error {
	if err := t.lift(rows); err != nil {
		return err
	}
	var row int32
	var call int
	failed := func(_ int, cause error) { out.fail(row, call, cause) }
	for j, key := range t.slots {
		row = rows[j]
		at, err := t.place(key, row)
		if err != nil {
			return err
		}
		keys := t.batch.Keys
		if err := store(keys, row, at, t.encode(j, keys.Key(row), at)); err != nil {
			return err
		}
		if err := t.enter(key, keys.Partition[row], keys.Key(row), at, t.lifted[j]); err != nil {
			return err
		}
		if err := t.emit(key, out.results, &call, failed); err != nil {
			return err
		}
	}
	return nil
}

// emit appends the results of a key's window, which must have rows. While failed runs, *call is the index of the call
// that has failed.
func (t *trail) emit(key statestore.Slot, results []*columnar.Buffer, call *int, failed func(int, error)) (err error) {
	if t.slot[0], err = t.result(key); err != nil {
		return err
	}
	for i, out := range results {
		*call = i
		if k := &t.states.compute.calls[i]; k.nullWhenMasked() && t.states.table.Words()[t.slot[0]+k.mask] != 0 {
			out.AppendNull()
		} else if c := t.tracked[i]; c.acc != nil {
			t.trackers[c.tracker].Emit(c.acc, t.keys.Words()[int(key)+trailWords+c.tracker], out)
		} else {
			t.states.accs[i].Emit(t.states.table, t.slot[:], out, failed)
		}
	}
	return nil
}

// lift computes the partial and the distinct elements of each row, and upserts the row's key.
func (t *trail) lift(rows []int32) (err error) {
	if t.lifted, err = t.states.lift(&t.batch, rows, t.values, t.lifted[:0]); err != nil {
		return err
	}
	for _, d := range t.distinct {
		if err := d.Lift(&t.states.part, t.values[d.arg]); err != nil {
			return err
		}
	}
	t.slots = slices.Grow(t.slots[:0], len(rows))[:len(rows)]
	return t.keys.Upsert((*statestore.Keys)(t.batch.Keys), rows, t.slots)
}

// place returns the time or number of a row of the batch, and restores the stored rows before it.
func (t *trail) place(key statestore.Slot, row int32) (at int64, err error) {
	if t.window.Rows {
		at = int64(t.keys.Words()[key+trailAt]) + 1
		if t.restarts != nil && t.restarts[row] {
			at += t.window.Size // beyond the reach of all earlier rows
		}
		return at, nil
	}
	at = t.batch.EventTime[row]
	if len(t.queued.records) > 0 {
		err = t.restore(at-t.window.Size, at)
	}
	return at, err
}

// add allocates a row.
func (t *trail) add(at int64, state statestore.Slot) (int32, error) {
	if n := len(t.unused); n > 0 {
		row := t.unused[n-1]
		t.unused, t.rows[row] = t.unused[:n-1], trailRow{at: at, state: state}
		return row, nil
	}
	had := cap(t.rows)
	t.rows = append(t.rows, trailRow{at: at, state: state})
	row := int32(len(t.rows) - 1)
	if cap(t.rows) == had {
		return row, nil
	}
	return row, t.scratch.Charge(trailRowBytes * int64(cap(t.rows)-had))
}

// enter adds a row as the last one of its key and moves the key's window up to it.
func (t *trail) enter(key statestore.Slot, partition int32, keyBytes []byte, at int64, state statestore.Slot) error {
	row, err := t.add(at, state)
	if err != nil {
		return err
	}
	t.trackedRow = aggfunc.TrackedRow{Table: t.states.table, Partial: state, Partition: partition, Key: keyBytes}
	for _, tracker := range t.trackers {
		if err := tracker.Take(row, &t.trackedRow); err != nil {
			return err
		}
	}
	r := &t.rows[row]
	if err := t.expire(key, r.at-t.window.Size); err != nil {
		return err
	}
	k := t.keys.Words()[key:]
	if k[trailHead] == 0 {
		k[trailHead] = uint64(row)
	} else {
		t.rows[k[trailTail]].next = row
	}
	k[trailTail], k[trailAt] = uint64(row), uint64(r.at)
	if t.paneLength > 0 {
		t.registerKey(key, r.at)
	}
	for i, tracker := range t.trackers {
		tracker.Enter(&k[trailWords+i], row)
	}
	if k[trailRecent] != 0 {
		return t.states.merge(statestore.Slot(k[trailRecent]), r.state)
	}
	recent, err := t.states.copyOf(r.state)
	k[trailRecent] = uint64(recent)
	return err
}

// enterTogether adds consecutive rows of the batch as one row, with the event time of the last. They must have one key,
// and leave its window together. The trail must have no trackers.
func (t *trail) enterTogether(rows []int32) error {
	if len(rows) == 0 {
		return nil
	}
	state, err := t.states.allocOne()
	for i := 0; i < len(rows) && err == nil; i += liftedRows {
		some := rows[i:min(i+liftedRows, len(rows))]
		t.lifted = t.lifted[:0]
		for range some {
			t.lifted = append(t.lifted, state)
		}
		err = t.states.add(&t.batch, some, t.values, t.lifted)
	}
	if err == nil {
		err = t.keys.Upsert((*statestore.Keys)(t.batch.Keys), rows[:1], t.slot[:])
	}
	if err != nil {
		return err
	}
	t.slots = append(t.slots[:0], t.slot[0])
	if err := t.enter(t.slots[0], 0, nil, t.batch.EventTime[rows[len(rows)-1]], state); err != nil {
		return err
	}
	return t.releaseLast(t.slots[0])
}

// releaseLast frees the partial of a key's last row. A row's own partial is needed only if the window can lose some of
// its rows and keep others.
func (t *trail) releaseLast(key statestore.Slot) error {
	r := &t.rows[t.keys.Words()[key+trailTail]]
	state := r.state
	r.state = 0
	return t.states.release(state)
}

// registerKey records in the pane of an event time that a key has rows there.
func (t *trail) registerKey(key statestore.Slot, at int64) {
	start := paneOf(at, t.paneLength)
	if seen := &t.keys.Words()[key+trailSeen]; *seen != columnar.OrderedInt64(start) {
		*seen = columnar.OrderedInt64(start)
		t.visits = append(t.visits, trailVisit{start, key})
	}
}
