package storage

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// finish syncs what was kept, settles the truth with it and shows the log.
func (r *recovery) finish() error {
	l := r.l
	if l.end < l.start { // a Reset was interrupted, or the policy lost what was below the start
		if err := l.dir.removeCheckpoint(); err != nil {
			return err
		}
		for _, s := range l.segments {
			if err := r.moveSegment(s); err != nil {
				return err
			}
		}
		if err := r.create(l.start); err != nil {
			return err
		}
		l.segments = []*logSegment{l.dir.newSegment(l.start)}
		l.logState = newLogState(l.start, newProducerTable())
	}
	if err := r.sync(); err != nil {
		return err
	}
	l.commit.reset(l.end)
	l.compactor.recoveredEnd = l.end
	l.lastSegment().fresh = l.lastSegment().Size
	if err := r.settleEpochs(); passes(err) {
		return nil // without a checkpoint they are settled at the next start
	} else if err != nil {
		return err
	}
	isNew := len(l.segments) == 1 && l.segments[0].Size == 0
	var err error
	switch {
	case r.report.Scanned == 0 && r.unchanged() && (r.cp != nil || isNew):
		l.checkpointer.lastEnd, l.checkpointer.lastTime = l.end, time.Now()
		err = l.checkpointer.writeSegmentCaches()
	case l.disk.settled && r.unchanged() && len(l.segments) == 1 && r.report.Scanned < laterCheckpoint:
		l.checkpointer.lastEnd, l.checkpointer.lastTime = -1, time.Now().Add(rand.N(time.Duration(l.disk.held+1)*checkpointSpacing))
		return nil
	default:
		err = l.checkpointer.save()
	}
	if passes(err) {
		return nil // a full disk must not keep a log from opening
	} else if err != nil {
		return err
	}
	// What a raised log start has given up goes only now: producers were read from it.
	return l.dropBelowStart()
}

// A checkpoint takes three syncs, which thousands of partitions that are read in no time
// do not have a start wait for. The keeper writes those, one after the other.
const (
	laterCheckpoint   = 1 << 20 // bytes that were read for want of one
	checkpointSpacing = 100 * time.Millisecond
)

// unchanged reports whether recovery has left the log as it was found.
func (r *recovery) unchanged() bool {
	return !r.changed && r.report.CutBytes == 0 && r.report.Replayed == 0
}

// sync makes durable what was read. Files that the checkpoint covers are.
func (r *recovery) sync() error {
	if r.unchanged() && (r.l.disk.settled || r.l.disk.clean && r.report.Scanned == 0) {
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

// settleEpochs removes epochs of what was cut or deleted.
func (r *recovery) settleEpochs() error {
	l := r.l
	c := l.epochs.history.cutEnd(l.end + 1).cutStart(l.start)
	l.epochs.history = c
	if string(r.epochs) == string(c.encode()) || r.noEpochs && len(c) == 0 {
		return nil
	}
	return l.epochs.store(c)
}
