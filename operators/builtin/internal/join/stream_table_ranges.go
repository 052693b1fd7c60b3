package join

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// loadWork is about how many candidates cost as much as loading the range of one row.
const loadWork = 4

var errNoRoom = errors.New("the ranges do not fit in memory")

// tableRanges is the table.Shortlist of a stream-table join whose `where` bounds the stream's values by the table's.
// It holds the range and the key of each stored version of the table. They are only in memory, and are loaded once rows
// with many candidates have scanned as many as the table has. So a table with few rows for each value of `on` never pays for them.
//
// The index looks up each key that is listed, and `where` has the last word. So an outdated range is harmless, and a
// change only adds one. The ranges are loaded again when the outdated ones may have cost as much as that.
type tableRanges struct {
	index *table.Index
	view  *statestore.View

	stream, table *expr.Intervals
	streamBatch   columnar.Batch // in the columns of a pair
	added         matches        // the versions whose ranges are not computed yet; its rows are indexes into recent

	loaded       bool
	base, recent sortedRanges // as loaded, and added since then
	prepared     int          // the length of recent when it was last prepared
	keys         []byte
	keyEnds      []int // by rowRange.row, plus one
	changes      int   // the versions that were added or removed since loading
	work         int   // the candidates that loading might have spared
	loadAt       int   // the work at which to load
	charged      int64

	found  []int32
	listed [][]byte
}

func newTableRanges(index *table.Index, where *condition, stream int, overlap *expr.Overlap) *tableRanges {
	r := &tableRanges{index: index, stream: overlap.Intervals(0), table: overlap.Intervals(1), added: newMatches(where.pairs, stream)}
	r.streamBatch = columnar.Batch{Schema: where.pairs.schema, Cols: make([]arrow.Array, len(where.pairs.from))}
	return r
}

// Open implements table.Shortlist.
func (r *tableRanges) Open(v *statestore.View) { r.view = v }

// Added implements table.Shortlist.
func (r *tableRanges) Added(indexed, key, rest []byte) error {
	if !r.loaded {
		return nil
	}
	if r.changes++; r.changes > fewCandidates+len(r.base) {
		return r.unload(0)
	}
	return r.unloadIfFull(r.add(indexed, key, rest))
}

// Removed implements table.Shortlist.
func (r *tableRanges) Removed() { r.changes++ }

// Begin implements table.Shortlist.
func (r *tableRanges) Begin(b *columnar.Batch) error {
	if err := r.unloadIfFull(r.update()); err != nil || !r.loaded {
		return err
	}
	for c, from := range r.added.from {
		if from >= 0 {
			r.streamBatch.Cols[c] = b.Cols[from]
		}
	}
	r.streamBatch.Rows, r.streamBatch.Sel = b.Rows, b.Sel
	return r.stream.Of(&r.streamBatch)
}

// Keys implements table.Shortlist.
func (r *tableRanges) Keys(row int32, indexed []byte) (keys [][]byte, ok bool) {
	if !r.loaded {
		return nil, false
	}
	group := columnar.HashKey(indexed)
	low, high := r.stream.Low[row], r.stream.High[row]
	base, recent := r.base.of(group), r.recent.of(group)
	limit := searchLimit(len(base) + len(recent))
	r.found = recent.find(base.find(r.found[:0], low, high, limit), low, high, limit)
	if len(r.found) > limit {
		return nil, false
	}
	r.work += max(0, len(r.found)-1)
	r.listed = r.listed[:0]
	for _, i := range r.found {
		r.listed = append(r.listed, r.keys[r.keyEnds[i]:r.keyEnds[i+1]])
	}
	slices.SortFunc(r.listed, bytes.Compare)
	return slices.CompactFunc(r.listed, bytes.Equal), true
}

// Scanned implements table.Shortlist.
func (r *tableRanges) Scanned(keys int) (due bool) {
	if keys > fewCandidates {
		r.work += keys
	}
	return r.isDue()
}

func (r *tableRanges) isDue() bool {
	return r.work > r.loadAt && (!r.loaded || r.changes > 0) && r.work >= r.index.Len()
}

// update loads the ranges if that is due, and otherwise prepares those that were added.
func (r *tableRanges) update() error {
	switch {
	case r.isDue():
		return r.load()
	case r.loaded && r.view.Pressed():
		return errNoRoom
	case r.prepared == len(r.recent):
		return nil
	}
	err := r.computeAdded()
	r.recent.prepare()
	r.prepared = len(r.recent)
	r.work += len(r.recent) / loadWork
	return err
}

func (r *tableRanges) load() error {
	if err := r.unload(0); err != nil {
		return err
	}
	r.keyEnds = []int{0}
	if err := cmp.Or(r.index.EachVersion(r.add), r.computeAdded()); err != nil {
		return err
	}
	r.base, r.recent = r.recent, nil
	r.base.prepare()
	r.loaded, r.loadAt = true, loadWork*len(r.base)
	return nil
}

// add appends a version to recent.
func (r *tableRanges) add(indexed, key, rest []byte) error {
	if err := r.added.append(int32(len(r.recent)), rest, true); err != nil {
		return err
	}
	r.recent = append(r.recent, rowRange{group: columnar.HashKey(indexed), row: int32(len(r.keyEnds) - 1)})
	r.keys = append(r.keys, key...)
	r.keyEnds = append(r.keyEnds, len(r.keys))
	if !r.added.full() {
		return nil
	}
	return r.computeAdded()
}

// computeAdded computes the ranges of the added versions, and charges their memory.
func (r *tableRanges) computeAdded() error {
	m := &r.added
	if len(m.rows) == 0 {
		return nil
	}
	defer m.reset()
	for c, col := range m.cols {
		m.batch.Cols[c] = col.Array()
	}
	m.batch.Rows = len(m.rows)
	if err := r.table.Of(&m.batch); err != nil {
		return err
	}
	for n, i := range m.rows {
		r.recent[i].low, r.recent[i].high = r.table.Low[n], r.table.High[n]
	}
	more := int64(rangeBytes*(cap(r.base)+cap(r.recent))+cap(r.keys)+8*cap(r.keyEnds)) - r.charged
	if !r.view.HasRoom(more) {
		return errNoRoom
	}
	r.charged += more
	return r.view.Charge(more)
}

// unloadIfFull unloads the ranges if err is errNoRoom, and returns any other error. The join then scans the index, and
// tries again so rarely that the attempts add little to the scans.
func (r *tableRanges) unloadIfFull(err error) error {
	if !errors.Is(err, errNoRoom) {
		return err
	}
	return r.unload(16 * loadWork * max(len(r.keyEnds), verb.ResultBatch))
}

// unload frees the ranges, until the candidates have cost so much work.
func (r *tableRanges) unload(work int) error {
	charged := r.charged
	r.added.reset()
	*r = tableRanges{index: r.index, view: r.view, stream: r.stream, table: r.table, streamBatch: r.streamBatch, added: r.added, loadAt: work}
	return r.view.Charge(-charged)
}
