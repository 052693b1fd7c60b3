package aggregate

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// trail holds each key's recent rows: those in its last row's window, or possibly in the next one's.
//
// It uses the two-stacks algorithm instead of recomputing each window. Every row has a
// partial aggregate. Up to a split, each partial is merged with all later ones; after the
// split there is one running partial. A window is the merge of two partials.
//
//	rows         1    2    3    4 | 5   6
//	states     1-4  2-4  3-4    4 |
//	recent                        | 5-6       the window of rows 3 to 6 is 3-4 and 5-6
//
// When the window's start passes the split, the split moves to the last row. Each row is merged a few
// times, however long the window. Functions need not support retraction, which none could for floats.
// Those with large partials, such as sets and histograms, have an aggfunc.Tracker instead.
//
//  1. Rows arrive in window order (event time, or row number within the key), so a window's
//     rows are contiguous.
//  2. Rows stored before a restart are restored only when input reaches their time, because
//     a later run can find a file with older data.
//  3. A merged partial covers its row and all later rows up to the split. The row's own
//     partial then exists only in state.
type trail struct {
	window window.Trailing
	states partials
	keys   *statestore.Table // per key: the words below, then one per tracker
	rows   []trailRow        // index 0 is unused
	unused []int32           // free list for rows
	visits []trailVisit      // by ascending pane; time windows only
	stored trailStore

	trackers []aggfunc.Tracker
	tracked  []trackedCall   // by call
	distinct []trailDistinct // those of the trackers whose values are stored after the partial
	taken    aggfunc.TrackedRow
	slot     [1]statestore.Slot
	scratch  *statestore.View
	slots    []statestore.Slot // of keys, by row of the batch
	lifted   []statestore.Slot
	walk     []int32
	record   []byte
	one      statekey.Builder
	merged   statestore.Slot // the partial last returned by result
}

// Words of a key.
const (
	trailHead   = iota // its oldest row
	trailTail          // the last one
	trailSplit         // the last of the older rows; 0 if there are none
	trailRecent        // the partial of the rows after the split
	trailAt            // of the last row
	trailSeen          // the pane of the last row
	trailWords
)

// trailRow is a row of a trail.
type trailRow struct {
	at     int64 // event time, or the row's number within its key
	next   int32 // of the same key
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
	return trail{window: w, states: partials{compute: c, accs: c.accumulators()}, rows: make([]trailRow, 1)}
}

// Spaces of the scratch state.
const (
	trailStates = iota
	trailKeys
	trailElements // a namespace per tracker
)

func (t *trail) open(v *statestore.View, space uint8) error {
	t.scratch = v.Scratch()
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
	if err := t.stored.open(v, space, t.window); err != nil || !t.window.Rows {
		return err
	}
	rows, err := t.stored.readAll()
	if err != nil {
		return err
	}
	for i := range rows {
		if err := t.restore(&rows[i]); err != nil {
			return err
		}
	}
	return nil
}

// openTrackers creates a tracker for each call that needs one, or shares that of an earlier call.
func (t *trail) openTrackers() error {
	elements, err := t.scratch.Tables(trailElements, aggfunc.TrackedLayout)
	if err != nil {
		return err
	}
	c := t.states.compute
	t.tracked = make([]trackedCall, len(c.calls))
	for i, acc := range t.states.accs {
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

// process adds a dense, sorted batch and appends each row's results to a buffer per call. For a
// result that fails it appends null and calls fail.
func (t *trail) process(b *columnar.Batch, values []arrow.Array, results []*columnar.Buffer, fail func(row int32, call int, cause error)) error {
	// Number the rows, so that first and last break ties as the window does.
	ranked := *b
	ranked.Pos = t.stored.positions(b.Rows)
	var err error
	if t.lifted, err = t.states.lift(&ranked, values, t.lifted[:0]); err != nil {
		return err
	}
	for _, d := range t.distinct {
		if err := d.Lift(b, values[d.arg], t.states.all[:b.Rows]); err != nil {
			return err
		}
	}
	t.slots = slices.Grow(t.slots[:0], b.Rows)[:b.Rows]
	if err := t.keys.Upsert((*statestore.Keys)(b.Keys), t.states.all[:b.Rows], t.slots); err != nil {
		return err
	}
	if !t.window.Rows {
		t.stored.horizon = max(b.EventTime[b.Rows-1], columnar.MinTime+t.window.Size) - t.window.Size
	}
	var i, call int
	failed := func(_ int, cause error) { fail(int32(i), call, cause) }
	for ; i < b.Rows; i++ {
		key := t.slots[i]
		at := b.EventTime[i]
		if t.window.Rows {
			at = int64(t.keys.Words()[key+trailAt]) + 1
		} else if err := t.restoreUpTo(at); err != nil {
			return err
		}
		if err := t.store(b.Keys, int32(i), at, t.lifted[i]); err != nil {
			return err
		}
		if err := t.enter(key, b.Keys.Partition[i], b.Keys.Key(int32(i)), at, t.lifted[i]); err != nil {
			return err
		}
		if t.slot[0], err = t.result(key); err != nil {
			return err
		}
		for call = range results {
			if c := t.tracked[call]; c.acc != nil {
				t.trackers[c.tracker].Emit(c.acc, t.keys.Words()[int(key)+trailWords+c.tracker], results[call])
			} else {
				t.states.accs[call].Emit(t.states.table, t.slot[:], results[call], failed)
			}
		}
	}
	return nil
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
	t.taken = aggfunc.TrackedRow{Table: t.states.table, Partial: state, Partition: partition, Key: keyBytes}
	for _, tracker := range t.trackers {
		if err := tracker.Take(row, &t.taken); err != nil {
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
	if !t.window.Rows {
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

// registerKey records in the pane of an event time that a key has rows there.
func (t *trail) registerKey(key statestore.Slot, at int64) {
	start := t.stored.pane(at)
	if seen := &t.keys.Words()[key+trailSeen]; *seen != columnar.OrderedInt64(start) {
		*seen = columnar.OrderedInt64(start)
		t.visits = append(t.visits, trailVisit{start, key})
	}
}

// expire removes a key's rows up to a time or row number from its window.
func (t *trail) expire(key statestore.Slot, upTo int64) error {
	k := t.keys.Words()[key:]
	for k[trailHead] != 0 && t.rows[k[trailHead]].at <= upTo {
		head := int32(k[trailHead])
		if k[trailSplit] == 0 {
			k[trailSplit] = k[trailTail]
			if err := t.states.release(statestore.Slot(k[trailRecent])); err != nil {
				return err
			}
			k[trailRecent] = 0
		}
		if k[trailSplit] == uint64(head) {
			k[trailSplit] = 0
		}
		for i, tracker := range t.trackers {
			if err := tracker.Leave(&k[trailWords+i], head); err != nil {
				return err
			}
		}
		if err := t.states.release(t.rows[head].state); err != nil {
			return err
		}
		k[trailHead] = uint64(t.rows[head].next)
		t.unused = append(t.unused, head)
	}
	return nil
}

// result returns the state of a key's window, which ends with its last row.
func (t *trail) result(key statestore.Slot) (statestore.Slot, error) {
	k := t.keys.Words()[key:]
	window := statestore.Slot(k[trailRecent])
	if k[trailSplit] != 0 {
		older, err := t.older(int32(k[trailHead]), int32(k[trailSplit]))
		if err != nil {
			return 0, err
		}
		if t.merged != 0 {
			if err := t.states.release(t.merged); err != nil {
				return 0, err
			}
		}
		if t.merged, err = t.states.copyOf(older); err != nil {
			return 0, err
		}
		if err := t.states.merge(t.merged, window); err != nil {
			return 0, err
		}
		window = t.merged
	}
	return window, nil
}

// fewRows is the most rows with list-valued partials that are all merged at once.
const fewRows = 32

// older returns the partial of the rows from from to split. For many list-valued partials
// it merges only every sqrt(n)-th row, to keep few long lists; the others are merged when
// the window reaches them.
func (t *trail) older(from, split int32) (statestore.Slot, error) {
	if t.rows[from].merged {
		return t.rows[from].state, nil
	}
	t.walk = t.walk[:0]
	behind, own := statestore.Slot(0), false // the partial of all later rows, and whether it is a temporary
	for row := from; ; row = t.rows[row].next {
		if t.rows[row].merged {
			behind = t.rows[row].state
			break
		}
		if t.walk = append(t.walk, row); row == split {
			break
		}
	}
	stride := 1
	if n := len(t.walk); n > fewRows && t.states.hasBlobs(t.rows[split].state) {
		stride = int(math.Sqrt(float64(n)))
	}
	for i := len(t.walk) - 1; i >= 0; i-- {
		r := &t.rows[t.walk[i]]
		if i%stride != 0 {
			if own {
				if err := t.states.merge(behind, r.state); err != nil {
					return 0, err
				}
				continue
			}
			sum, err := t.states.copyOf(r.state)
			if err != nil {
				return 0, err
			}
			if behind != 0 {
				if err := t.states.merge(sum, behind); err != nil {
					return 0, err
				}
			}
			behind, own = sum, true
			continue
		}
		if behind != 0 {
			if err := t.states.merge(r.state, behind); err != nil {
				return 0, err
			}
		}
		if own {
			if err := t.states.release(behind); err != nil {
				return 0, err
			}
		}
		behind, own, r.merged = r.state, false, true
	}
	return behind, nil
}

// evict drops the rows that no future window contains.
func (t *trail) evict(now int64) error {
	if t.window.Rows || now == columnar.MaxTime || now < columnar.MinTime/2 {
		return nil // at the end of input: a later run continues from here
	}
	upTo := now - t.window.Size
	for ; len(t.visits) > 0 && t.visits[0].pane+t.stored.length <= upTo; t.visits = t.visits[1:] {
		// The slot may now belong to another key, whose rows of that time have expired too.
		key := t.visits[0].key
		if t.keys.Words()[key+trailHead] == 0 {
			continue
		}
		if err := t.expire(key, upTo); err != nil {
			return err
		}
		if t.keys.Words()[key+trailHead] == 0 {
			if err := t.keys.Remove(key); err != nil {
				return err
			}
		}
	}
	t.stored.evict(upTo)
	return nil
}

// store persists a row for recovery.
func (t *trail) store(keys *columnar.Keys, row int32, at int64, state statestore.Slot) error {
	key := keys.Key(row)
	b := append(binary.AppendUvarint(t.record[:0], uint64(len(key))), key...)
	b = t.states.encode(binary.AppendVarint(b, at), state)
	for _, d := range t.distinct {
		b = appendMaybe(b, d.Next(row, key))
	}
	t.record = b
	return t.stored.add(keys.Partition[row], at, b)
}

// restoreUpTo restores the stored rows up to now.
func (t *trail) restoreUpTo(now int64) error {
	s := &t.stored
	if len(s.unread)+len(s.read) == 0 {
		return nil
	}
	if err := s.loadUpTo(now); err != nil {
		return err
	}
	for len(s.read) > 0 && s.read[0].at <= now {
		if s.read[0].at > now-t.window.Size {
			if err := t.restore(&s.read[0]); err != nil {
				return err
			}
		}
		s.read = s.read[1:]
	}
	return nil
}

// restore adds a stored row to the trail.
func (t *trail) restore(r *trailRecord) error {
	slot, err := t.one.UpsertOne(t.keys, r.partition, r.key)
	if err != nil {
		return err
	}
	state, err := t.states.allocOne()
	if err != nil {
		return err
	}
	if err := t.states.decode(&r.rest, state); err != nil {
		return err
	}
	for _, d := range t.distinct {
		if err := d.Restore(r.partition, r.key, readMaybe(&r.rest)); err != nil {
			return err
		}
	}
	if r.rest.Err != nil {
		return r.rest.Err
	}
	return t.enter(slot, r.partition, r.key, r.at, state)
}

// flush writes the trail to state. Call it before every epoch ends.
func (t *trail) flush() error {
	if !t.window.Rows {
		return t.stored.flush()
	}
	return t.stored.compact(len(t.rows)-1-len(t.unused), func(r *trailRecord) bool {
		key, ok := t.keys.Find(r.partition, r.key)
		return ok && r.at > int64(t.keys.Words()[key+trailAt])-t.window.Size
	})
}
