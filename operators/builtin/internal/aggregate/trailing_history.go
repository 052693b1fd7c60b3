package aggregate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// trailHistory is the history of trailing windows that have a length, in time (`last`) or in rows (`last_rows`, a count
// window). It stores the rows that later windows may still contain, and computes each new row's results in a trail.
//
// While all rows fit, the trail has them all and state holds them in batches (trailStore), which is
// fastest. Once memory is short, the batches move to a layout by key (trailKeyed), and the trail becomes
// a cache of whole keys. The move takes several epochs, in which new rows wait. So no row is ever looked
// for in both layouts, and the trail can be freed before the move begins.
//
//  1. A stored row is in exactly one layout.
//  2. A task that finds any row stored by key moves all its batches: a restart regroups partitions, and
//     can interrupt a move.
//  3. A cached key has all its stored rows that are in the window of its last row.
type trailHistory struct {
	view    *statestore.View
	window  window.Trailing
	trail   trail
	batches trailStore
	keyed   trailKeyed
	loaded  bool  // the trail has been given the stored batches
	byKey   bool  // new rows go to keyed
	largest int   // the most rows that were read for one key since the cache was emptied
	reached int64 // the event time of the last row

	remover  prefixRemover
	ranks    columnar.Positions
	nextRank int64
	all      []int32 // 0, 1, 2, ...

	// Scratch space of processByKey.
	heads, earlier []statestore.Slot // by row: its key's head in the row's pane; by key: its head in the previous pane
	order          []uint64          // head<<32 | row
	rows, firsts   []int32           // rows by key, and the first row of each key
	places         []int32           // by row: its index in grouped
	grouped        []*columnar.Buffer
}

// rankKey is the key under which pause stores nextRank in each state partition.
var rankKey = []byte("rank")

// errMemoryShort ends the loading of batches that do not fit.
var errMemoryShort = errors.New("memory is short")

// newTrailHistory returns a history. If its keys expire, it stores all rows by key, where they can be found.
func newTrailHistory(w window.Trailing, c *computation, expires bool) *trailHistory {
	return &trailHistory{window: w, byKey: expires, trail: newTrail(w, c), reached: columnar.MinTime, grouped: verb.NewBuffers(c.columns)}
}

func (h *trailHistory) open(v *statestore.View) error {
	h.view = v
	if err := h.batches.open(v, trailBatchSpace, h.window); err != nil {
		return err
	}
	if err := h.keyed.open(v, trailKeyedSpace, h.window, h.batches.length); err != nil {
		return err
	}
	for _, p := range v.Partitions() {
		rank, err := v.Get(p, 0, rankKey)
		if err != nil {
			return err
		}
		if len(rank) == 8 {
			h.nextRank = max(h.nextRank, int64(binary.BigEndian.Uint64(rank)))
		}
	}
	if _, found := h.keyed.heads.First(); found || h.byKey {
		h.byKey = true
		return h.emptyCache()
	}
	return h.trail.reset(v, h.batches.length)
}

// prepare returns operators.ErrUnfinished while batches are being moved.
func (h *trailHistory) prepare() error {
	if !h.byKey {
		if err := h.load(); !errors.Is(err, errMemoryShort) {
			return err
		}
		h.byKey = true
		if err := errors.Join(h.batches.flush(), h.emptyCache()); err != nil {
			return err
		}
	}
	for {
		switch moved, err := h.batches.removeBatches(h.keyed.importBatch); {
		case err != nil:
			return err
		case !moved:
			return h.emptyCacheIfPressed()
		case h.view.EpochFull():
			return operators.ErrUnfinished
		}
	}
}

// load queues the stored batches in the trail, unless it has done so before. It returns errMemoryShort if they do not
// fit.
func (h *trailHistory) load() error {
	if h.view.Pressed() {
		return errMemoryShort
	}
	if h.loaded {
		return nil
	}
	h.loaded = true
	err := h.batches.load(func(batch []trailRecord) error {
		for _, r := range batch {
			h.trail.queue(r)
		}
		if err := h.trail.chargeQueue(); err != nil || !h.view.Pressed() {
			return err
		}
		return errMemoryShort
	})
	if err != nil {
		return err
	}
	return h.trail.sortQueue()
}

// emptyCacheIfPressed empties the cache if memory is short. Tables do not shrink, so evicting only some keys would free
// nothing. A cache that holds little more than one key stays, since that key would otherwise be read repeatedly.
func (h *trailHistory) emptyCacheIfPressed() error {
	if h.trail.size() <= h.largest+h.largest/4 || !h.view.Pressed() {
		return nil
	}
	return h.emptyCache()
}

func (h *trailHistory) emptyCache() error {
	h.largest = 0
	return h.trail.reset(h.view, 0)
}

func (h *trailHistory) process(b *columnar.Batch, values []arrow.Array, restarts []bool, out trailOutput) error {
	h.all, h.reached = statekey.Iota(h.all, b.Rows), b.EventTime[b.Rows-1]
	h.ranks.Offset = h.ranks.Offset[:0]
	for range b.Rows { // so that first and last break ties as the window does
		h.ranks.Offset = append(h.ranks.Offset, h.nextRank)
		h.nextRank++
	}
	h.trail.begin(b, h.all[:b.Rows], values, restarts, &h.ranks)
	if h.byKey {
		return h.processByKey(b, out)
	}
	if !h.window.Rows {
		h.batches.horizon = max(h.reached, columnar.MinTime+h.window.Size) - h.window.Size
	}
	return h.trail.process(h.all[:b.Rows], h.batches.write, out)
}

// processByKey processes the rows of each key together, so that a key is read and written once per batch and pane, and
// only that key's window must fit in memory.
func (h *trailHistory) processByKey(b *columnar.Batch, out trailOutput) error {
	for _, c := range h.grouped {
		c.Reset(c.Type)
	}
	h.places = slices.Grow(h.places[:0], b.Rows)[:b.Rows]
	for from := 0; from < b.Rows; {
		pane := h.keyed.paneOf(b.EventTime[from])
		n := sort.Search(b.Rows-from, func(i int) bool { return h.keyed.paneOf(b.EventTime[from+i]) > pane })
		if err := h.processPane(b, pane, h.all[from:from+n], trailOutput{h.grouped, out.fail}); err != nil {
			return err
		}
		for i, row := range h.rows {
			h.places[row] = int32(from + i)
		}
		from += n
	}
	for call, c := range h.grouped {
		results := c.Array()
		for _, place := range h.places {
			out.results[call].AppendFrom(results, int(place))
		}
	}
	return nil
}

// processPane processes consecutive rows of one pane, in the order that it leaves in h.rows.
func (h *trailHistory) processPane(b *columnar.Batch, pane int64, rows []int32, out trailOutput) error {
	if err := h.group((*statestore.Keys)(b.Keys), pane, rows); err != nil {
		return err
	}
	from := 0
	for _, earlier := range h.earlier {
		head, to := statestore.Slot(h.order[from]>>32), from+1
		for to < len(h.order) && statestore.Slot(h.order[to]>>32) == head {
			to++
		}
		if err := h.emptyCacheIfPressed(); err != nil {
			return err
		}
		err := h.cache(b, h.rows[from:to], pane, head, earlier)
		h.keyed.begin(pane, head)
		if err == nil {
			err = h.trail.process(h.rows[from:to], h.keyed.write, out)
		}
		if errors.Is(err, statestore.ErrMemory) {
			return fmt.Errorf("the trailing window of one key must fit in memory; shorten the window or add a column to by: %w", err)
		}
		if err := errors.Join(err, h.keyed.end()); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// group sorts rows of a pane by key, and finds each key's heads in that pane and in the one before.
func (h *trailHistory) group(keys *statestore.Keys, pane int64, rows []int32) error {
	h.heads = slices.Grow(h.heads[:0], len(rows))[:len(rows)]
	if err := h.keyed.heads.At(pane).Upsert(keys, rows, h.heads); err != nil {
		return err
	}
	h.order = h.order[:0]
	h.rows = h.rows[:0]
	h.firsts = h.firsts[:0]
	h.earlier = h.earlier[:0]
	for j, row := range rows {
		h.order = append(h.order, uint64(h.heads[j])<<32|uint64(row))
	}
	slices.Sort(h.order)
	for j, o := range h.order {
		h.rows = append(h.rows, int32(o))
		if j == 0 || o>>32 != h.order[j-1]>>32 {
			h.firsts, h.earlier = append(h.firsts, int32(o)), append(h.earlier, 0)
		}
	}
	if before := h.keyed.heads.Lookup(pane - h.keyed.length); before != nil && !h.window.Rows {
		return before.Fetch(keys, h.firsts, h.earlier)
	}
	return nil
}

// cache gives the trail the stored rows that it lacks for the windows of some rows of one key. earlier
// is the key's head in the pane before, or 0.
func (h *trailHistory) cache(b *columnar.Batch, rows []int32, pane int64, head, earlier statestore.Slot) error {
	after, upTo := b.EventTime[rows[0]]-h.window.Size, b.EventTime[rows[len(rows)-1]]
	if h.window.Rows {
		after, upTo = max(h.keyed.last(pane, head), 0)-h.window.Size, math.MaxInt64
	}
	partition := b.Keys.Partition[rows[0]]
	key := b.Keys.Key(rows[0])
	n := 0
	if last, cached := h.trail.last(partition, key); cached {
		after = max(after, last)
	}
	queue := func(at int64, entry []byte) {
		h.trail.queue(trailRecord{partition, at, key, entry})
		n++
	}
	h.keyed.releaseCopies()
	if earlier != 0 {
		if err := h.keyed.read(pane-h.keyed.length, earlier, after, upTo, queue, h.trail.chargeQueue); err != nil {
			return err
		}
	}
	if err := h.keyed.read(pane, head, after, upTo, queue, h.trail.chargeQueue); err != nil || n == 0 {
		return err
	}
	h.largest = max(h.largest, n)
	return h.trail.sortQueue()
}

// pause is like evict for a watermark whose rows were not all processed. The step may have ended among rows with the
// same time, so pause also stores nextRank, with which a restart must continue.
func (h *trailHistory) pause(now int64) error {
	rank := binary.BigEndian.AppendUint64(nil, uint64(h.nextRank))
	for _, p := range h.view.Partitions() {
		if err := h.view.Put(p, 0, rankKey, rank); err != nil {
			return err
		}
	}
	if now == columnar.MaxTime {
		return nil
	}
	return h.evict(h.reached)
}

// evict drops the rows that no window from now on contains.
func (h *trailHistory) evict(now int64) error {
	if h.window.Rows || now == columnar.MaxTime || now < columnar.MinTime/2 {
		return nil // at the end of input: a later run continues from here
	}
	upTo := now - h.window.Size
	dropPanes(h.batches.tables, h.batches.length, upTo)
	h.keyed.evict(upTo)
	if h.byKey {
		if err := h.keyed.expiry.raise(paneOf(upTo, h.batches.length)); err != nil {
			return err
		}
	}
	return h.trail.evict(upTo)
}

// flush writes pending rows to state. Call it before every epoch ends.
func (h *trailHistory) flush() error {
	if h.byKey || !h.window.Rows {
		return h.batches.flush()
	}
	return h.batches.compact(h.trail.size(), func(r *trailRecord) bool {
		last, found := h.trail.last(r.partition, r.key)
		return found && r.at > last-h.window.Size
	})
}

func (h *trailHistory) discard() { h.trail.discard() }
