package storage

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// smallWrite is the largest batch that is copied after its new header and written in one
// call. Above it, two writes cost less than the copy.
const smallWrite = 32 << 10

// write appends the planned batches to the active file, all or nothing.
func (a *appender) write(batches []byte, origin Origin) error {
	var err error
	if origin == Replication {
		_, err = a.log.commit.active.Write(batches)
	} else {
		err = a.writeStamped()
	}
	if err == nil {
		return nil
	}
	a.log.mu.Lock()
	size := a.log.lastSegment().Size
	a.log.mu.Unlock()
	if cerr := a.log.commit.active.Truncate(size); cerr != nil {
		return &diskError{fmt.Errorf("write: %v; truncate after the failed write: %v", err, cerr)}
	}
	return onDisk("write", err)
}

// writeStamped writes the planned headers with the caller's records.
func (a *appender) writeStamped() error {
	a.buf = a.buf[:0]
	for i := range a.planned {
		p := &a.planned[i]
		at := len(a.buf)
		small := len(p.raw) <= smallWrite
		if small {
			a.buf = append(a.buf, p.raw...)
		} else {
			a.buf = append(a.buf, p.raw[:record.HeaderSize]...)
		}
		head := a.buf[at:]
		p.header.Put(head)
		if p.stamp {
			p.header.CRC = record.ChecksumParts(head, p.raw[record.HeaderSize:])
			p.header.Put(head)
		}
		if small && len(a.buf) < smallWrite {
			continue
		}
		if err := a.flush(); err != nil {
			return err
		}
		if !small {
			if _, err := a.log.commit.active.Write(p.raw[record.HeaderSize:]); err != nil {
				return err
			}
		}
	}
	return a.flush()
}

func (a *appender) flush() error {
	if len(a.buf) == 0 {
		return nil
	}
	_, err := a.log.commit.active.Write(a.buf)
	a.buf = a.buf[:0]
	return err
}

// openActive opens the last segment for appending if necessary.
func (a *appender) openActive() error {
	if a.log.commit.active != nil {
		return nil
	}
	a.log.mu.Lock()
	s := a.log.lastSegment()
	a.log.mu.Unlock()
	f, err := a.log.disk.writers.file(a.log, func() (vfs.File, error) { return a.log.disk.o.FS.OpenAppend(s.path + segment.LogSuffix) })
	if err != nil {
		return onDisk("open segment", err)
	}
	a.log.commit.opened(f)
	a.log.disk.housekeeper.watch(a.log)
	return nil
}

// maxPending limits the rolled segments whose unwritten indexes stay in memory. Beyond it
// the oldest index is dropped, and rebuilt on the next read.
const maxPending = 8

// roll starts a new segment at the log end. The next commit round syncs and closes the
// old file, and the housekeeper writes its indexes.
func (a *appender) roll() error {
	a.log.mu.Lock()
	old := a.log.lastSegment()
	end := a.log.end
	a.log.mu.Unlock()
	// Invariant 3 of Log: all segments before the one being rolled must be synced. This
	// blocks only if the log fills segments faster than the disk syncs them.
	a.log.commit.wantSync()
	if err := a.log.commit.wait(context.Background(), old.Base, true); err != nil {
		return err
	}
	if err := a.log.epochs.flush(); err != nil {
		return err
	}
	s := a.log.dir.newSegment(end)
	f, err := a.log.disk.writers.file(a.log, func() (vfs.File, error) { return a.log.disk.o.FS.Create(s.path + segment.LogSuffix) })
	if err != nil {
		// Create may have left the file behind (ENOMEM). Appends continue in the old segment, and
		// recovery would take this file's base for that segment's end.
		_ = a.log.disk.o.FS.Remove(s.path + segment.LogSuffix)
		return onDisk("create segment", err)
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
	a.log.disk.housekeeper.watch(a.log)
	a.log.commit.wantSync()
	return nil
}

// rollExpired rolls an active segment that is too old or past retention, so that it can
// be deleted, and expires idle producers. It acquires writing.
func (a *appender) rollExpired(now time.Time, upTo int64, limits Retention) error {
	cfg := a.log.cfg.Load()
	a.log.writing.lock()
	defer a.log.writing.unlock()
	a.log.mu.Lock()
	err := a.log.usable()
	s := a.log.lastSegment()
	old := s.Size > 0 && (now.UnixMilli()-s.FirstMs > cfg.SegmentAge.Milliseconds() ||
		s.End <= upTo && (s.End <= a.log.start || limits.Expires(now, s.NewestMs(), 0)))
	a.log.producers.expire(now.Add(-cfg.ProducerExpiry).UnixMilli(), cfg.MaxProducers)
	a.log.mu.Unlock()
	if err != nil || !old {
		return err
	}
	return a.roll()
}
