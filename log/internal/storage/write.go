package storage

import (
	"fmt"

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
	a.log.disk.keeper.tend(a.log)
	return nil
}
