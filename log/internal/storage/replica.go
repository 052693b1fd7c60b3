package storage

import "errors"

// Replica is the part of a Log that matters once the partition has other copies. Its
// methods do no I/O, except Restart.
//
//  1. log start <= HighWatermark() <= log end, also after a truncation or a crash.
//  2. A restored high watermark may lag, but covers only committed records (see Replicas).
//  3. Compaction stays below the high watermark.
type Replica struct {
	log        *Log
	incomplete bool // set when the log opens

	// Guarded by Log.mu.
	highWatermark int64 // highest value reported since the last truncation
	tracked       bool  // the high watermark is saved, which a lone node has no need for
	horizon       Horizon
	hold          int64
}

// Replica returns the log's state for replication.
func (l *Log) Replica() *Replica { return &l.replica }

// HighWatermark returns the highest high watermark known, from this run or an earlier one.
func (r *Replica) HighWatermark() int64 {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	return max(r.highWatermark, r.log.start)
}

// SetHighWatermark raises the high watermark, at most to the log end. It is saved within
// seconds, and when the disk closes.
func (r *Replica) SetHighWatermark(offset int64) {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	if !r.tracked {
		r.tracked = true
		r.log.disk.replicas.changed.Store(true)
	}
	r.raise(offset)
	r.log.txns.lastStable(r.highWatermark) // or a follower would collect finished transactions
}

// raise notes a high watermark. Requires mu.
func (r *Replica) raise(offset int64) {
	if offset = min(offset, r.log.end); offset <= r.highWatermark {
		return
	}
	r.highWatermark = offset
	if changed := &r.log.disk.replicas.changed; r.tracked && !changed.Load() {
		changed.Store(true)
	}
}

// Incomplete reports that the log ended below its saved high watermark when it opened.
// Recovery cannot tell damage above the last checkpoint from a torn tail; this can.
func (r *Replica) Incomplete() bool { return r.incomplete }

// AcceptFile returns the path of the file by which an operator accepts a loss of records.
func (r *Replica) AcceptFile() string { return r.log.dir.file(acceptFile) }

// Damage returns the error with which a read or compaction took the log out of service,
// or nil.
func (r *Replica) Damage() error {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	if errors.Is(r.log.broken, ErrCorrupt) {
		return r.log.broken
	}
	return nil
}

// EpochBefore returns the leader epoch of the last record below offset, or -1 if the log
// has none.
func (r *Replica) EpochBefore(offset int64) int32 {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	return r.log.epochs.history.cutEnd(min(offset, r.log.end)).latest()
}

// restore applies the saved high watermark to a log that is not shared yet.
func (r *Replica) restore() {
	l := r.log
	w := l.disk.replicas.saved(l.id)
	r.incomplete = l.end < w.offset
	if epoch, end := l.epochs.history.end(w.epoch, l.end); epoch == w.epoch {
		r.highWatermark = max(min(w.offset, end), 0)
	}
}

// putWatermark hands the high watermark to the disk's table. Requires mu.
func (r *Replica) putWatermark() {
	if l := r.log; r.tracked && l.broken == nil {
		offset := min(r.highWatermark, l.commit.durable)
		l.disk.replicas.put(l.id, watermark{offset, l.epochs.history.cutEnd(offset).latest()})
		if offset < r.highWatermark {
			l.disk.replicas.changed.Store(true)
		}
	}
}

// truncate notes that the log end moved back. Requires mu.
func (r *Replica) truncate(end int64) {
	if end < r.highWatermark {
		r.highWatermark, r.tracked = end, true
		r.log.disk.replicas.changed.Store(true)
	}
}
