package storage

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
	"github.com/millrace/millrace/log/record"
)

// smallWrite is up to where a batch is copied behind its header and written at
// once; above it, two writes cost less than the copy.
const smallWrite = 32 << 10

// write puts the planned batches at the end of the last segment's file, or
// nothing. Needs writing.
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
		return &diskError{fmt.Errorf("write: %v; and cutting it off again: %v", err, cerr)}
	}
	return onDisk("write", err)
}

// writeStamped writes own headers and the given records. Needs writing.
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

// openActive opens the last segment for appending, if it is not. Needs writing.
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
	a.log.disk.housekeeper.watch(a.log)
	a.log.commit.wantSync()
	return nil
}

// rollExpired begins a new segment if nothing of the last one is wanted, so that it can go,
// and forgets producers that are no longer heard of.
func (a *appender) rollExpired(now time.Time, upTo int64, cfg *Config) error {
	a.log.writing.lock()
	defer a.log.writing.unlock()
	a.log.mu.Lock()
	err := a.log.usable()
	s := a.log.lastSegment()
	old := s.Size > 0 && (now.UnixMilli()-s.FirstMs > cfg.SegmentAge.Milliseconds() ||
		s.End <= upTo && (s.End <= a.log.start || cfg.RetentionBytes < 0 || expired(s, now, cfg.RetentionAge)))
	a.log.producers.expire(now.Add(-cfg.ProducerExpiry).UnixMilli(), cfg.MaxProducers)
	a.log.mu.Unlock()
	if err != nil || !old {
		return err
	}
	return a.roll()
}
