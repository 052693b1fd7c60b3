package storage

import "github.com/millrace/millrace/log/internal/storage/segment"

// leaderEpochs keeps a log's epoch history and its file in step. Log.mu guards its fields.
type leaderEpochs struct {
	log     *Log
	history epochCache
	unsaved bool // the file lacks the latest epoch, which has no records yet
}

// SetLeaderEpoch begins a leader epoch at the log's end. It is durable before the first
// record of it, and where there are few partitions when it returns (see epochsave.go). An
// epoch that is not above the latest changes nothing.
func (l *Log) SetLeaderEpoch(epoch int32) error {
	l.writing.lock()
	err := l.epochs.begin(epoch)
	l.writing.unlock()
	return l.wrapError("set leader epoch of", err)
}

// begin needs writing.
func (le *leaderEpochs) begin(epoch int32) error {
	le.log.mu.Lock()
	err := le.log.usable()
	was, next := le.history, le.history.begin(epoch, le.log.end)
	later := len(was) > 0 && le.log.disk.held >= le.log.disk.o.syncAllFrom
	if err == nil && later && epoch > was.latest() {
		le.history, le.unsaved = next, true
	}
	le.log.mu.Unlock()
	switch {
	case err != nil || epoch <= was.latest():
		return err
	case later:
		le.log.disk.keeper.tend(le.log)
		return nil
	}
	return le.store(next)
}

// store writes and then shows epochs. Needs writing, or keeping where the
// end cannot change.
func (le *leaderEpochs) store(c epochCache) error {
	if err := le.log.dir.write(epochsFile, segment.KindEpochs, c.encode()); err != nil {
		return onDisk("write leader epochs", err)
	}
	le.log.mu.Lock()
	defer le.log.mu.Unlock()
	le.history, le.unsaved = c, false
	return nil
}

// LeaderEpoch is the latest epoch in the log, -1 if there is none.
func (l *Log) LeaderEpoch() int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.history.latest()
}

// EpochEnd answers OffsetForLeaderEpoch: the largest epoch in the log that is not
// above the one asked for, and where it ends. Both are -1 if the log has no such.
func (l *Log) EpochEnd(epoch int32) (found int32, end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.history.end(epoch, l.end)
}

// truncate forgets an epoch that begins at the end: nothing of it is left, and a
// leader may send records of an older one.
func (le *leaderEpochs) truncate() error {
	le.log.mu.Lock()
	was := le.history
	cut := was.cutEnd(le.log.end)
	le.log.mu.Unlock()
	if len(cut) == len(was) {
		return nil
	}
	return le.store(cut)
}
