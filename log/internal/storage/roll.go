package storage

import (
	"context"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// maxPending bounds the finished segments whose index is kept in memory because
// its files could not be written. Above it the oldest is dropped: it is rebuilt
// from the segment when somebody reads there.
const maxPending = 8

// roll ends the last segment and begins the next at the log's end. The old file is
// synced and closed by the next commit round, its indexes are written by the
// keeper. Needs writing.
func (a *appender) roll() error {
	a.log.mu.Lock()
	old := a.log.lastSegment()
	end := a.log.end
	a.log.mu.Unlock()
	// Invariant 3 of Log: what is before the segment that is rolled is synced. Only
	// a log that fills a segment faster than the disk syncs one has to wait here.
	a.log.commit.wantSync()
	if err := a.log.commit.wait(context.Background(), old.Base, true); err != nil {
		return err
	}
	s := a.log.dir.newSegment(end)
	f, err := a.log.disk.writers.file(a.log, func() (vfs.File, error) { return a.log.disk.o.FS.Create(s.path + segment.LogSuffix) })
	if err != nil {
		// A call that ran short of memory may have made it. The log goes on in the old
		// segment, and recovery would take this one for where that ends.
		_ = a.log.disk.o.FS.Remove(s.path + segment.LogSuffix)
		return onDisk("begin segment", err)
	}
	a.log.mu.Lock()
	s.snapshot = a.log.producers.encode(end)
	a.log.segments = append(a.log.segments, s)
	a.log.commit.rollTo(f)
	pending := 0
	for i := len(a.log.segments) - 2; i >= 0; i-- {
		if a.log.segments[i].index != nil {
			if pending++; pending > maxPending {
				a.log.segments[i].index, a.log.segments[i].snapshot = nil, nil
			}
		}
	}
	a.log.mu.Unlock()
	a.log.disk.keeper.tend(a.log)
	a.log.commit.wantSync()
	return nil
}
