package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// CleanStats summarizes the compaction of a log.
type CleanStats struct {
	Passes int
	// ReadBytes and WrittenBytes count segment I/O. BeforeBytes and AfterBytes are the sizes
	// of the replaced segments and of their replacements.
	ReadBytes, WrittenBytes, BeforeBytes, AfterBytes int64
	// Removed counts superseded and aborted records, expired tombstones, and records without
	// a key, which Keyless also counts separately.
	Removed, Keyless int64
}

// cleanPass is one pass of compaction over a log (see cleaner).
//
// It first maps each key in the dirty segments to its latest offset; a full map ends the
// range early. It then rewrites the segments from the log start to that point, in groups,
// dropping superseded records. Existing files are never modified: a new segment replaces
// each group atomically (see swapFile).
//
//  1. A record is kept unless a later record below upTo has its key. A tombstone is kept
//     only until its batch's delete horizon, set by the first pass that sees it.
//  2. Records without a key and records of aborted transactions are removed.
//  3. Records at or above upTo are kept.
//  4. An unchanged batch is copied byte for byte. An emptied batch keeps its header if it
//     is the last of its producer (to preserve the sequence) or of its group (to preserve
//     the segment's end offset).
//  5. A marker is removed when its transaction has no batches left and its delete horizon
//     has passed. The first pass that sees none of those batches sets the horizon.
//  6. No tombstone or marker expires while a follower needs it (see Horizon).
type cleanPass struct {
	ctx   context.Context
	l     *Log
	cfg   *Config
	nowMs int64
	cleanRange
	upTo    int64 // end of the range that keys covers
	expired int64 // above the tombstones and markers that expired in the current group, or 0
	keys    *offsetMap
	txns    *cleanTxns
	limit   *throttle
	stats   *CleanStats
	sieve   record.Sieve
	batch   []byte
}

func (p *cleanPass) run() error {
	var err error
	if p.txns, err = p.l.compactor.newCleanTxns(p.end(), p.highWatermark); err != nil {
		return err
	}
	if err := p.mapKeys(); err != nil {
		return err
	}
	for _, group := range p.groups() {
		if err := p.cleanGroup(group); err != nil {
			return err
		}
	}
	return p.l.compactor.storeDirty(p.upTo, p.truncations)
}

// mapKeys fills the offset map from the dirty segments and sets upTo.
func (p *cleanPass) mapKeys() error {
	p.upTo = math.MaxInt64
	for _, s := range p.segments {
		if s.End <= p.dirty {
			continue
		}
		if err := p.eachBatch(s, p.mapBatch); err != nil {
			return err
		}
		if p.upTo != math.MaxInt64 {
			return nil
		}
	}
	p.upTo = p.end()
	return nil
}

// mapBatch notes the keys of one batch.
func (p *cleanPass) mapBatch(_ int64, h *record.Header, _ record.Control) error {
	if p.upTo != math.MaxInt64 || h.LastOffset() < p.dirty {
		return nil
	}
	p.txns.noteWrite(h)
	if h.Control() || h.Count == 0 || p.txns.isAborted(h) {
		return nil
	}
	// The sieve only iterates here; it keeps every record.
	_, err := p.sieve.Sift(p.batch, 0, func(r *record.Record) bool {
		if p.upTo == math.MaxInt64 && r.Key != nil && r.Offset >= p.dirty && !p.keys.put(r.Key, r.Offset) {
			p.upTo = r.Offset
		}
		return true
	})
	return err
}

// maxGroup limits the segments per group, since the swap holds all of them open.
const maxGroup = 64

// groups returns the segments below upTo, with small adjacent segments grouped.
func (p *cleanPass) groups() (groups [][]*logSegment) {
	var group []*logSegment
	size := int64(0)
	for _, s := range p.segments {
		if s.Base >= p.upTo {
			break
		}
		if n := len(group); n > 0 && (n == maxGroup || size+s.Size > p.cfg.SegmentBytes || s.End-group[0].Base > math.MaxInt32) {
			groups = append(groups, group)
			group = nil
			size = 0
		}
		group, size = append(group, s), size+s.Size
	}
	if len(group) > 0 {
		groups = append(groups, group)
	}
	return groups
}

// cleanGroup writes a group's compacted segment and swaps it in.
func (p *cleanPass) cleanGroup(group []*logSegment) error {
	p.expired = 0
	w, err := newCleanWriter(p, group)
	if err != nil {
		return err
	}
	for i, s := range group {
		w.source(s)
		err = p.eachBatch(s, func(pos int64, h *record.Header, marker record.Control) error {
			final := i == len(group)-1 && pos+int64(h.Size()) == s.Size
			kept, err := p.filterBatch(h, marker, final)
			if err != nil {
				return err
			}
			return w.add(pos, h, kept)
		})
		if err != nil {
			return errors.Join(err, w.discard())
		}
	}
	if !w.changed {
		return nil
	}
	return w.finish()
}

// filterBatch returns the bytes to write for a batch: p.batch if it is unchanged, nil if
// it is removed. final marks the last batch of a group.
func (p *cleanPass) filterBatch(h *record.Header, marker record.Control, final bool) ([]byte, error) {
	if h.Control() {
		return p.filterMarker(h, marker, final)
	}
	p.txns.noteData(h)
	aborted := p.txns.isAborted(h)
	if h.BaseOffset >= p.upTo || aborted && h.LastOffset() >= p.upTo {
		return p.batch, nil
	}
	horizon, stamped := h.DeleteHorizon()
	past := stamped && horizon <= p.nowMs && h.LastOffset() < p.expirable
	stamp := int64(0)
	if h.LastOffset() < p.upTo {
		stamp = p.nowMs + p.cfg.DeleteRetention.Milliseconds()
	}
	left, err := p.sieve.Sift(p.batch, stamp, func(r *record.Record) bool {
		switch {
		case r.Offset >= p.upTo:
			return true
		case aborted:
			return false
		case r.Key == nil:
			p.stats.Keyless++
			return false
		case r.Offset < p.keys.latest(r.Key):
			return false
		case past && r.Value == nil:
			p.expired = h.LastOffset() + 1
			return false
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	p.stats.Removed += int64(int(h.Count) - left.Kept)
	if left.Batch != nil || !final && !p.txns.isLast(h) {
		return left.Batch, nil
	}
	if h.Count == 0 {
		return p.batch, nil
	}
	return record.Envelope(*h), nil
}

// filterMarker is filterBatch for a control batch, which is kept whole or removed.
func (p *cleanPass) filterMarker(h *record.Header, marker record.Control, final bool) ([]byte, error) {
	met := p.txns.endTxn(h)
	ends := h.Count == 0 || marker.Marker == record.Abort || marker.Marker == record.Commit
	if met || !ends || h.LastOffset() >= p.upTo {
		return p.batch, nil
	}
	horizon, stamped := h.DeleteHorizon()
	switch {
	case !stamped && h.Count > 0:
		left, err := p.sieve.Sift(p.batch, p.nowMs+p.cfg.DeleteRetention.Milliseconds(), func(*record.Record) bool { return true })
		return left.Batch, err
	case stamped && horizon > p.nowMs || final || p.txns.isLast(h) || h.LastOffset() >= p.expirable:
		return p.batch, nil
	}
	p.expired = h.LastOffset() + 1
	return nil, nil
}

// eachBatch calls f for every batch of a segment, with its position; p.batch has its
// bytes. Every checksum is verified, and damage ends the pass.
func (p *cleanPass) eachBatch(s *logSegment, f func(pos int64, h *record.Header, marker record.Control) error) error {
	file, err := p.l.disk.o.FS.Open(s.path + segment.LogSuffix)
	if err != nil {
		return p.classify(s, err)
	}
	defer file.Close()
	sc := segment.NewScanner(file, 0, s.Size, s.Base)
	for {
		pos := sc.Pos
		h, marker, err := sc.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil && h.LastOffset() >= s.End { // no later batch would show that the last one's offset is too high
			err = fmt.Errorf("%w: offset %d", segment.ErrBadBatch, h.BaseOffset)
		}
		if err == nil {
			p.batch, err = sc.Bytes(pos, h.Size())
		}
		if err == nil {
			p.stats.ReadBytes += int64(h.Size())
			err = p.limit.spend(p.ctx, h.Size())
		}
		if err == nil {
			err = f(pos, &h, marker)
		}
		if err != nil {
			return p.classifyAt(s, file, sc, err)
		}
	}
}

// classifyAt is classify that adds the position of a bad batch.
func (p *cleanPass) classifyAt(s *logSegment, file vfs.File, sc *segment.Scanner, err error) error {
	if errors.Is(err, segment.ErrBadBatch) {
		err = &CorruptError{File: file.Name(), Position: sc.Pos, Durable: s.End, Cause: err}
	}
	return p.classify(s, err)
}

func (p *cleanPass) classify(s *logSegment, err error) error {
	var damage *CorruptError
	switch {
	case p.ctx.Err() != nil:
		return p.ctx.Err()
	case !p.l.reader.contains(s):
		return errReplaced
	case errors.As(err, &damage):
		return p.l.locate(s, 0, damage)
	}
	return fmt.Errorf("segment %s: %w", segment.Name(s.Base), err)
}

// cleanTxns tracks transactions during a compaction pass. Every transaction in a
// cleanable range is committed or aborted.
//
//  1. A producer's data between the first offset and the marker of an aborted-index entry
//     is aborted, and is removed.
//  2. A marker is kept while its transaction has any batch left, even an empty one, which
//     would otherwise look like an open transaction. Passes therefore start at the first
//     segment.
//  3. An aborted-index entry is kept as long as its marker, so a reader of a just
//     replaced segment still learns of the abort.
type cleanTxns struct {
	aborted map[int64][]segment.AbortedEntry // by producer, sorted by first offset
	hasData map[int64]bool                   // producers with data since their last marker
	last    map[int64]*lastWrite
}

// lastWrite locates the batch that would rebuild a producer's state if the snapshot were
// lost: its last batch with sequences or, failing that, its last marker.
type lastWrite struct {
	epoch int16
	data  int64 // last offset of the batch, or -1
	// revocable is set if a truncation can still remove the producer's last write. Its state
	// would then rest on its last batch and marker before the cut, so the pass keeps both.
	revocable bool
	// dirtyData and dirtyMarker are the offsets of its last batch and marker in the dirty
	// range. They are 0 without one, and then any earlier one may be the last.
	dirtyData, dirtyMarker int64
}

// newCleanTxns collects all producers and the aborted transactions that start below before.
func (lc *compactor) newCleanTxns(before, highWatermark int64) (*cleanTxns, error) {
	t := &cleanTxns{aborted: map[int64][]segment.AbortedEntry{}, hasData: map[int64]bool{}, last: map[int64]*lastWrite{}}
	lc.log.mu.Lock()
	segments := lc.log.segments
	v := lc.log.reader.newView()
	for id, p := range lc.log.producers.byID {
		w := &lastWrite{epoch: p.epoch, data: -1, revocable: p.written >= highWatermark}
		if b := p.last(); b != nil {
			w.data = b.offset
		}
		t.last[id] = w
	}
	lc.log.mu.Unlock()
	for _, s := range segments {
		entries, err := v.abortedIn(s)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.First < before {
				t.aborted[e.ProducerID] = append(t.aborted[e.ProducerID], e)
			}
		}
	}
	for _, list := range t.aborted {
		slices.SortFunc(list, func(a, b segment.AbortedEntry) int { return cmp.Compare(a.First, b.First) })
	}
	return t, nil
}

// isAborted reports whether a data batch belongs to an aborted transaction.
func (t *cleanTxns) isAborted(h *record.Header) bool {
	if !h.Transactional() {
		return false
	}
	list := t.aborted[h.ProducerID]
	i := sort.Search(len(list), func(i int) bool { return list[i].First > h.BaseOffset }) - 1
	return i >= 0 && h.BaseOffset < list[i].Marker
}

// noteData notes a data batch. At the marker, endTxn reports whether there was one.
func (t *cleanTxns) noteData(h *record.Header) {
	if h.Transactional() {
		t.hasData[h.ProducerID] = true
	}
}

func (t *cleanTxns) endTxn(h *record.Header) (met bool) {
	met = t.hasData[h.ProducerID]
	delete(t.hasData, h.ProducerID)
	return met
}

// noteWrite runs over the dirty range before anything is removed.
func (t *cleanTxns) noteWrite(h *record.Header) {
	switch w := t.last[h.ProducerID]; {
	case w == nil:
	case h.Control():
		w.dirtyMarker = h.LastOffset()
	case h.BaseSequence >= 0:
		w.dirtyData = h.LastOffset()
	}
}

// isLast reports whether a batch is, or can become, its producer's lastWrite.
func (t *cleanTxns) isLast(h *record.Header) bool {
	switch w := t.last[h.ProducerID]; {
	case w == nil:
		return false
	case h.Control():
		return h.LastOffset() >= w.dirtyMarker && (w.revocable || w.data < 0 && h.ProducerEpoch == w.epoch)
	case w.revocable:
		return h.LastOffset() >= w.dirtyData
	default:
		return h.LastOffset() == w.data
	}
}
