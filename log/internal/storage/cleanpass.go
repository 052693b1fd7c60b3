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

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
	"github.com/millrace/millrace/log/record"
)

// CleanStats is what compaction of a log has done.
type CleanStats struct {
	Passes int
	// ReadBytes and WrittenBytes are of segments; BeforeBytes and AfterBytes are the
	// sizes of those that were replaced, and of what replaced them.
	ReadBytes, WrittenBytes, BeforeBytes, AfterBytes int64
	// Removed is the number of records that went: outdated, aborted, tombstones past
	// their time, and, among them, Keyless ones, which a compacted topic cannot keep.
	Removed, Keyless int64
	Markers          int64 // markers that went
}

// cleanPass is one pass of compaction over a log (see cleaner).
//
// It reads the dirty segments and notes the last offset of every key in them; if
// the map is full, the pass covers no more than what is in it. Then it reads all
// segments from the first on, up to there, in groups, and writes each group anew
// without what has a later value. Nothing that exists is changed: the new segment
// takes the group's place at the end, at once (see swap.go).
//
//  1. A record stays if no later record below upTo has its key; a tombstone also
//     until its batch's horizon, which the first pass that meets it sets.
//  2. A record without a key goes, and so does one of an aborted transaction.
//  3. What is not below upTo stays as it is.
//  4. A batch of which everything stays is copied byte for byte. The last batch of a
//     producer and that of a group keep their envelope if no record is left: from
//     the one the producer's sequence can be rebuilt, from the other where the
//     segment ends.
//  5. A marker goes when no batch of its transaction is left and its horizon has
//     passed; the first pass that meets none of them sets it.
type cleanPass struct {
	ctx   context.Context
	l     *Log
	cfg   *Config
	nowMs int64
	cleanRange
	upTo  int64 // what the map covers
	keys  *offsetMap
	txns  *cleanTxns
	limit *throttle
	stats *CleanStats
	sieve record.Sieve
	batch []byte
}

func (p *cleanPass) run() error {
	var err error
	if p.txns, err = p.l.compactor.newCleanTxns(p.end()); err != nil {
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

// mapKeys reads the dirty segments.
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
	switch {
	case p.upTo != math.MaxInt64 || h.LastOffset() < p.dirty:
		return nil
	case h.Control():
		p.txns.noteMarker(h)
		return nil
	case h.Count == 0 || p.txns.isAborted(h):
		return nil
	}
	// The sieve keeps everything: it is only asked to walk.
	_, err := p.sieve.Sift(p.batch, 0, func(r *record.Record) bool {
		if p.upTo == math.MaxInt64 && r.Key != nil && r.Offset >= p.dirty && !p.keys.put(r.Key, r.Offset) {
			p.upTo = r.Offset
		}
		return true
	})
	return err
}

// maxGroup bounds the segments of one group, whose files are open at its end.
const maxGroup = 64

// groups are the segments below upTo, small neighbours together.
func (p *cleanPass) groups() (groups [][]*logSegment) {
	var group []*logSegment
	size := int64(0)
	for _, s := range p.segments {
		if s.Base >= p.upTo {
			break
		}
		if n := len(group); n > 0 && (n == maxGroup || size+s.Size > p.cfg.SegmentBytes || s.End-group[0].Base > math.MaxInt32) {
			groups, group, size = append(groups, group), nil, 0
		}
		group, size = append(group, s), size+s.Size
	}
	if len(group) > 0 {
		groups = append(groups, group)
	}
	return groups
}

// cleanGroup writes the successor of some segments and puts it in their place.
func (p *cleanPass) cleanGroup(group []*logSegment) error {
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

// filterBatch is what is to be written of a batch: p.batch if all of it stays, nil for
// nothing. final is the last one of a group.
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
	past := stamped && horizon <= p.nowMs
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
		}
		return r.Offset >= p.keys.latest(r.Key) && !(past && r.Value == nil)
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

// filterMarker is judge for a control batch, which is never emptied: it is whole or
// gone.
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
	case stamped && horizon > p.nowMs || final || p.txns.isLast(h):
		return p.batch, nil
	}
	p.stats.Markers++
	return nil, nil
}

// eachBatch calls f for every batch of a segment, with its position; p.batch has its
// bytes. Every checksum is verified, and damage takes the log out of service.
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

// classifyAt turns a fault in a segment into what it means.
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
		return p.l.markDamaged(damage)
	}
	return fmt.Errorf("segment %s: %w", segment.Name(s.Base), err)
}

// cleanTxns is what a pass of compaction knows of transactions. A range that may be
// cleaned has no open one, so each is committed or aborted:
//
//  1. Data of an aborted transaction lies between the first offset and the marker of
//     an entry of the aborted index, by its producer. It goes.
//  2. A marker stays as long as a pass still meets a batch of its transaction, even
//     an emptied one: without the marker that would look like an open transaction.
//     So passes begin at the log's first segment.
//  3. An entry of the aborted index stays as long as the marker: who reads data from
//     a segment that has just been replaced still learns that it was aborted.
type cleanTxns struct {
	aborted map[int64][]segment.AbortedEntry // by producer, by first offset
	hasData map[int64]bool                   // producers with data since their last marker
	last    map[int64]*lastWrite
}

// lastWrite is where the state of a producer would be rebuilt from, should its
// snapshot be lost: its last batch with sequences, or, if it has none, its last
// marker, which has its epoch.
type lastWrite struct {
	epoch  int16
	data   int64 // last offset of the batch, -1 none
	marker int64 // offset of the marker, -1 if not known: then any of that epoch
}

// newCleanTxns takes the state of all producers and the aborted transactions with
// data below an offset.
func (lc *compactor) newCleanTxns(before int64) (*cleanTxns, error) {
	t := &cleanTxns{aborted: map[int64][]segment.AbortedEntry{}, hasData: map[int64]bool{}, last: map[int64]*lastWrite{}}
	lc.log.mu.Lock()
	segments := lc.log.segments
	v := lc.log.reader.newView()
	for id, p := range lc.log.producers.byID {
		w := &lastWrite{epoch: p.epoch, data: -1, marker: -1}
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

// isAborted says whether a data batch belongs to an aborted transaction.
func (t *cleanTxns) isAborted(h *record.Header) bool {
	if !h.Transactional() {
		return false
	}
	list := t.aborted[h.ProducerID]
	i := sort.Search(len(list), func(i int) bool { return list[i].First > h.BaseOffset }) - 1
	return i >= 0 && h.BaseOffset < list[i].Marker
}

// noteData takes a data batch, marker the marker of a producer; met says whether a
// batch of the transaction that it ends was met.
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

// noteMarker is for the dirty range, which is read before anything is removed: of a
// producer without sequences the last marker counts.
func (t *cleanTxns) noteMarker(h *record.Header) {
	if w := t.last[h.ProducerID]; w != nil && w.data < 0 && w.epoch == h.ProducerEpoch {
		w.marker = h.BaseOffset
	}
}

// isLast says whether a batch is the one from which its producer's state would be
// rebuilt.
func (t *cleanTxns) isLast(h *record.Header) bool {
	w := t.last[h.ProducerID]
	switch {
	case h.ProducerID < 0 || w == nil:
		return false
	case w.data >= 0:
		return !h.Control() && h.LastOffset() == w.data
	case w.marker >= 0:
		return h.Control() && h.BaseOffset == w.marker
	}
	return h.Control() && h.ProducerEpoch == w.epoch
}
