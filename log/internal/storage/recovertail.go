package storage

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// scan reads the batches that no cache covers and truncates the log at the first bad one
// that may be a torn write.
func (r *recovery) scan() error {
	first, err := r.scanStart()
	if err != nil {
		return err
	}
	for i := first; i < len(r.l.segments); i++ {
		s := r.l.segments[i]
		if i > first {
			if err := r.enterSegment(s); err != nil {
				return err
			}
		}
		cause, err := r.scanSegment(s)
		if err != nil {
			return err
		}
		last := i == len(r.l.segments)-1
		if cause == nil && !last && r.l.segments[i+1].Base != r.l.end {
			cause = fmt.Errorf("%w: it ends at offset %d, the next begins at %d", segment.ErrBadBatch, r.l.end, r.l.segments[i+1].Base)
		}
		switch {
		case cause == nil:
		case !last && r.l.segments[i+1].Base <= r.l.start:
			r.skip(r.l.segments[i+1].Base)
		default:
			if kept, err := r.keepWithHoles(i); err != nil {
				return err
			} else if !kept {
				return r.cut(i, cause)
			}
		}
	}
	return nil
}

// keepWithHoles keeps segment i although it has a bad batch, if its index files prove that it was
// once complete and synced, and the next segment's snapshot has the state at its end.
func (r *recovery) keepWithHoles(i int) (kept bool, err error) {
	l := r.l
	if i == len(l.segments)-1 {
		return false, nil
	}
	s, next := *l.segments[i], l.segments[i+1]
	s.End, s.Size = next.Base, r.sizes[s.Base]
	x, _, err := l.dir.readIndex(&s)
	if x == nil {
		if segment.IsUndecodable(err) {
			err = nil
		}
		return false, err
	}
	f, err := r.fsys.Open(s.path + segment.LogSuffix)
	if err != nil {
		return false, err
	}
	defer f.Close()
	in := inspection{file: f, info: s.Info, entries: x.Offsets, start: l.start, epochs: l.epochs.history}
	if s.holes, _, _, err = in.run(0, s.Size); err != nil || len(s.holes) == 0 {
		return false, err
	}
	if found, err := r.loadSnapshot(next); !found {
		return false, err
	}
	s.MaxMs = x.MaxMs
	s.Aborted = len(x.Aborted)
	s.index = nil
	s.LastMs = time.Now().UnixMilli()
	*l.segments[i] = s
	l.end = next.Base
	r.producersPartial = false
	l.disk.signalHole()
	return true, nil
}

// skip jumps over a gap that an interrupted deletion left below the log start.
func (r *recovery) skip(to int64) {
	r.l.logState = newLogState(to, newProducerTable())
	r.producersPartial = true
}

// scanStart returns the first segment to scan and loads the producer state for it.
func (r *recovery) scanStart() (first int, err error) {
	l := r.l
	if r.cp != nil {
		l.producers, l.end, err = decodeProducers(r.cp.Producers)
		l.txns.fromProducers(l.producers)
		for i, s := range l.segments {
			if s.Base == r.cp.Last().Base {
				return i, err
			}
		}
		return 0, err // its last segment was deleted, and the first one begins where that ended
	}
	first = max(0, len(l.segments)-2)
	for ; first >= 0; first-- {
		if found, err := r.loadSnapshot(l.segments[first]); err != nil {
			return 0, err
		} else if found {
			break
		}
	}
	if first < 0 { // nothing is known of producers before the first segment
		first, r.producersPartial = 0, l.segments[0].Base > 0
	}
	for _, s := range l.segments[first:] { // the scan rebuilds these
		s.End = s.Base
		s.Size = 0
		s.MaxMs = -1
		s.Aborted = 0
		s.index = segment.NewIndex()
	}
	l.end = l.segments[first].Base
	return first, nil
}

// loadSnapshot loads the producer state at a segment's base, if it has a snapshot.
func (r *recovery) loadSnapshot(s *logSegment) (found bool, err error) {
	payload, err := segment.ReadFrame(r.fsys, s.path+segment.SnapshotSuffix, segment.KindProducers)
	if err == nil && payload == nil {
		return false, nil
	}
	var t producerTable
	if err == nil {
		var offset int64
		t, offset, err = decodeProducers(payload)
		if err == nil && offset != s.Base {
			err = fmt.Errorf("%w: snapshot of offset %d", segment.ErrDamaged, offset)
		}
	}
	if err != nil {
		return false, r.quarantineCache(segment.Name(s.Base)+segment.SnapshotSuffix, err)
	}
	r.l.producers = t
	r.l.txns.fromProducers(t)
	return true, nil
}

// enterSegment runs at a segment boundary. It replaces partial producer state with the
// segment's snapshot if there is one, and otherwise schedules a snapshot to be written.
func (r *recovery) enterSegment(s *logSegment) error {
	if r.producersPartial {
		found, err := r.loadSnapshot(s)
		r.producersPartial = !found
		if found || err != nil {
			return err
		}
	}
	s.snapshot = r.l.producers.encode(s.Base)
	return nil
}

// scanSegment applies a segment's batches beyond its known size. cause is set if a bad
// batch stops it before the end of the file.
func (r *recovery) scanSegment(s *logSegment) (cause, err error) {
	size := r.sizes[s.Base]
	if s.Size == size {
		return nil, nil
	}
	f, err := r.fsys.Open(s.path + segment.LogSuffix)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if s.index == nil && s.Size == 0 { // created after the checkpoint, now below the log start
		s.index = segment.NewIndex()
	}
	sc := segment.NewScanner(f, s.Size, size, r.l.end)
	interval, nowMs := r.l.cfg.Load().IndexInterval, time.Now().UnixMilli()
	for {
		h, marker, err := sc.Next()
		switch {
		case err == io.EOF:
			return nil, nil
		case errors.Is(err, segment.ErrBadBatch):
			return err, nil
		case err != nil:
			return nil, fmt.Errorf("read %s: %w", f.Name(), err)
		}
		r.report.Scanned += int64(h.Size())
		if err := r.checkEpoch(&h); err != nil {
			return err, nil
		}
		r.l.apply(s, &h, marker, interval, nowMs)
	}
}

// checkEpoch validates a batch's leader epoch, which the checksum does not cover. Epochs
// never decrease. A batch adds its epoch to the history only where the file leader-epochs
// may lag (see leaderEpochs), or if that file is missing.
func (r *recovery) checkEpoch(h *record.Header) error {
	if h.LastOffset() < r.l.start {
		return nil // the file does not reach back to deleted records
	}
	if at := max(r.l.end, r.l.start); r.noEpochs || r.l.disk.replicas.enabled.Load() && r.l.epochs.history.endsBy(at) {
		r.l.epochs.history = r.l.epochs.history.begin(h.LeaderEpoch, at)
	}
	latest := r.l.epochs.history.latest()
	if h.LeaderEpoch < r.lastEpoch || h.LeaderEpoch > latest {
		return fmt.Errorf("%w: leader epoch %d at offset %d, expected %d to %d", segment.ErrBadBatch, h.LeaderEpoch, h.BaseOffset, r.lastEpoch, latest)
	}
	r.lastEpoch = h.LeaderEpoch
	return nil
}

// cut truncates the log at a bad batch in segment i, quarantining the rest first.
func (r *recovery) cut(i int, cause error) error {
	l := r.l
	s := l.segments[i]
	if l.end < r.durable {
		return &CorruptError{File: s.path + segment.LogSuffix, Position: s.Size, Durable: r.durable, Cause: cause}
	}
	r.changed = true
	for k := len(l.segments) - 1; k > i; k-- {
		if err := r.quarantineSegment(l.segments[k]); err != nil {
			return err
		}
	}
	l.segments = l.segments[:i+1]
	if err := l.dir.removeFiles(s.path, segment.IndexSuffix, segment.TimesSuffix, segment.AbortedSuffix); err != nil { // they describe the untruncated segment
		return err
	}
	if err := r.cutTail(s); err != nil {
		return err
	}
	l.disk.o.Logger.Warn("the torn tail of a partition was cut off",
		"log", l.id.String(), "offset", l.end, "bytes", r.report.CutBytes, "kept", r.report.Kept, "error", cause)
	return nil
}

// quarantineSegment quarantines a segment's log file and removes its caches.
func (r *recovery) quarantineSegment(s *logSegment) error {
	if r.sizes[s.Base] == 0 {
		return r.l.dir.removeSegment(s.path)
	}
	kept, err := r.l.disk.quarantine(s.path+segment.LogSuffix, r.l.id.fileName(segment.Name(s.Base)+segment.LogSuffix))
	if err != nil {
		return onDisk("quarantine segment", err)
	}
	r.report.Kept = append(r.report.Kept, kept)
	r.report.CutBytes += r.sizes[s.Base]
	return r.l.dir.removeSegment(s.path)
}

// cutTail quarantines and truncates the bytes after a segment's last valid batch.
func (r *recovery) cutTail(s *logSegment) error {
	size := r.sizes[s.Base]
	if s.Size == size {
		return nil
	}
	f, err := r.fsys.OpenAppend(s.path + segment.LogSuffix)
	if err != nil {
		return onDisk("open segment", err)
	}
	kept, err := r.l.disk.quarantineTail(f, s.Size, size, fmt.Sprintf("%s-at-%d", r.l.id.fileName(segment.Name(s.Base)+segment.LogSuffix), s.Size))
	if err == nil {
		err = f.Truncate(s.Size)
	}
	err = finishFile(f, err)
	if err != nil {
		return onDisk("cut segment", err)
	}
	r.report.Kept = append(r.report.Kept, kept)
	r.report.CutBytes += size - s.Size
	r.sizes[s.Base] = s.Size
	return nil
}

// finish syncs the recovered data and brings the epochs and caches in line with it.
func (r *recovery) finish() error {
	l := r.l
	if l.end < l.start { // an interrupted reset, or unsynced data below the start was lost
		if err := l.dir.removeCheckpoint(); err != nil {
			return err
		}
		for _, s := range l.segments {
			if err := r.quarantineSegment(s); err != nil {
				return err
			}
		}
		if err := r.create(l.start); err != nil {
			return err
		}
		l.segments = []*logSegment{l.dir.newSegment(l.start)}
		l.logState = newLogState(l.start, newProducerTable())
		if _, err := r.loadSnapshot(l.segments[0]); err != nil { // see resetTo
			return err
		}
	}
	if err := r.sync(); err != nil {
		return err
	}
	l.commit.reset(l.end)
	l.compactor.recoveredEnd = l.end
	l.lastSegment().trustedFrom = l.lastSegment().Size
	if err := r.trimEpochs(); isTransient(err) {
		l.epochs.unsaved = true
		return nil // no checkpoint is written, so the next start trims them
	} else if err != nil {
		return err
	}
	isNew := len(l.segments) == 1 && l.segments[0].Size == 0
	var err error
	switch {
	case r.report.Scanned == 0 && r.unchanged() && (r.cp != nil || isNew):
		l.checkpointer.lastEnd, l.checkpointer.lastTime = l.end, time.Now()
		err = l.checkpointer.writeSegmentCaches()
	case l.disk.volumeSynced && r.unchanged() && len(l.segments) == 1 && r.report.Scanned < deferCheckpointBytes:
		l.checkpointer.lastEnd, l.checkpointer.lastTime = -1, time.Now().Add(rand.N(time.Duration(l.disk.partitionsAtStart+1)*checkpointSpacing))
		return nil
	case l.disk.replicas.enabled.Load() && r.cp != nil && !r.created && r.report.Scanned < keepCheckpointBytes:
		l.checkpointer.lastEnd, l.checkpointer.lastTime = r.cp.End, time.Now()
		err = l.checkpointer.writeSegmentCaches()
	case l.reloading && len(l.segments) == 1:
		l.checkpointer.lastTime = time.Now()
	default:
		err = l.checkpointer.save()
	}
	if isTransient(err) {
		return nil // a full disk must not keep a log from opening
	} else if err != nil {
		return err
	}
	// Segments below the log start are removed last: producer state was read from them.
	return l.dropBelowStart()
}

// A checkpoint takes three syncs, too slow for a startup with thousands of small
// partitions. The housekeeper writes their checkpoints later, spread over time.
const (
	deferCheckpointBytes = 1 << 20 // defer if recovery scanned less than this
	checkpointSpacing    = 100 * time.Millisecond
)

// keepCheckpointBytes is the scan below which recovery leaves the next checkpoint to the
// housekeeper. A former leader is about to truncate its tail, and a truncation below the
// checkpoint rereads up to two segments.
const keepCheckpointBytes = 256 << 20

// unchanged reports whether recovery has left the log as it was found.
func (r *recovery) unchanged() bool {
	return !r.changed && r.report.CutBytes == 0 && r.report.Replayed == 0
}

// sync syncs the segments that the checkpoint does not cover.
func (r *recovery) sync() error {
	if r.unchanged() && (r.created || r.l.reloading || r.l.disk.volumeSynced || r.l.disk.clean && r.report.Scanned == 0) {
		return nil
	}
	for _, s := range r.l.segments {
		if r.cp != nil && s.End <= r.cp.End || s.Size == 0 {
			continue
		}
		f, err := r.fsys.OpenAppend(s.path + segment.LogSuffix)
		if err != nil {
			return onDisk("open segment", err)
		}
		if err := finishFile(f, nil); err != nil {
			return &diskError{fmt.Errorf("sync segment: %v", err)}
		}
	}
	if err := r.fsys.SyncDir(r.l.dir.path); err != nil {
		return &diskError{fmt.Errorf("sync directory: %v", err)}
	}
	return nil
}

// trimEpochs removes the epochs of truncated or deleted records.
func (r *recovery) trimEpochs() error {
	l := r.l
	c := l.epochs.history.cutEnd(l.end + 1).cutStart(l.start)
	lags := l.disk.replicas.enabled.Load() && c.latest() == l.epochs.history.latest() // flush catches up
	l.epochs.history = c
	if lags || string(r.epochs) == string(c.encode()) || r.noEpochs && len(c) == 0 {
		return nil
	}
	return l.epochs.store(c)
}
