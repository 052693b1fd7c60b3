package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/vfs"
)

// diskError marks the failure of a mutating file system call. Callers pass it to ioError
// after releasing their locks.
type diskError struct{ err error }

func (e *diskError) Error() string { return e.err.Error() }

func (e *diskError) Unwrap() error { return e.err }

// onDisk wraps a non-nil error in a diskError.
func onDisk(what string, err error) error {
	if err == nil {
		return nil
	}
	return &diskError{fmt.Errorf("%s: %w", what, err)}
}

// faultClass is the severity of a file system error.
type faultClass uint8

const (
	failure  faultClass = iota // the disk cannot be trusted
	fullDisk                   // the disk is out of space
	shortage                   // the disk is fine; another resource is exhausted
)

// classifyFault is the only place that classifies file system errors.
//
//	ENOSPC, EDQUOT         the disk is full
//	EMFILE, ENFILE         the process or the system cannot open one more file
//	ENOMEM, EAGAIN, EINTR  the kernel had no memory or was interrupted
//	EFBIG                  a file may not grow, by a limit of the process
//	all others             the disk has failed: EIO, EROFS, permissions
//
// Errors in the first four rows are retriable: the call had no effect, or its effect is
// truncated away. A failed sync is not, since the kernel may have dropped the dirty
// pages. The exception is a sync that never began for lack of a descriptor.
func classifyFault(err error) faultClass {
	var call *fs.PathError
	synced := errors.As(err, &call) && strings.Contains(call.Op, "sync")
	switch {
	case isFull(err):
		return fullDisk
	case vfs.OutOfFiles(err):
		return shortage
	case synced:
		return failure
	}
	for _, errno := range []syscall.Errno{syscall.ENOMEM, syscall.EAGAIN, syscall.EINTR, syscall.EFBIG} {
		if errors.Is(err, errno) {
			return shortage
		}
	}
	return failure
}

func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// isTransient reports whether a failed call can succeed later without a restart.
func isTransient(err error) bool { return err != nil && classifyFault(err) != failure }

// ioError maps transient errors to ErrFull or ErrShortage and fails the disk on any other
// diskError. It returns other errors unchanged. The caller must not hold any log's mu.
func (d *Disk) ioError(err error) error {
	if err == nil {
		return nil
	}
	switch classifyFault(err) {
	case fullDisk:
		d.reportFull(err)
		return fmt.Errorf("%w: %w: make room on the disk of %s", ErrFull, err, d.o.Dir)
	case shortage:
		d.reportShortage(err)
		return fmt.Errorf("%w: %w", ErrShortage, err)
	}
	var failed *diskError
	if errors.As(err, &failed) {
		return d.fail(failed.err)
	}
	return err
}

// refreshFree looks up the free space.
func (d *Disk) refreshFree() error {
	n, err := d.o.FS.Free(d.o.Dir)
	if err != nil {
		return fmt.Errorf("free space: %w", err)
	}
	d.free.Store(n)
	return nil
}

// consumeSpace lowers the estimate of free space until the next refresh.
func (d *Disk) consumeSpace(bytes int) {
	for {
		have := d.free.Load()
		if d.free.CompareAndSwap(have, have-min(have, uint64(bytes))) {
			return
		}
	}
}

// checkClientSpace rejects client appends that would use the reserve. The reserve is for
// writes that freeing space depends on: offsets, transactions and replication.
func (d *Disk) checkClientSpace(bytes int) error {
	need := d.o.MinFreeBytes + uint64(bytes)
	if d.free.Load() >= need {
		return nil
	}
	if err := d.refreshFree(); err != nil {
		return err
	}
	have := d.free.Load()
	if have >= need {
		return nil
	}
	err := fmt.Errorf("%w: %d bytes are left and %d are kept for the node itself: make room on the disk of %s",
		ErrFull, have, d.o.MinFreeBytes, d.o.Dir)
	d.reportFull(err)
	return err
}

// spaceAlerts rate-limits log messages about exhausted resources. A full disk can reject
// a thousand appends a second; the operator gets one message with advice, and one when
// the condition ends.
type spaceAlerts struct {
	mu       sync.Mutex
	full     bool      // mu guards all fields
	logged   bool      // the current episode was logged
	loggedAt time.Time // when a full disk was last logged
	rejected bool      // a write was rejected since the housekeeper's last check
	shortAt  time.Time // when a shortage was last logged
}

// alertInterval is the minimum time between two alerts of one kind.
const alertInterval = time.Minute

// reportFull notes a write rejected for lack of space, and logs it if due.
func (d *Disk) reportFull(cause error) {
	f := &d.alerts
	f.mu.Lock()
	f.rejected = true
	report := !f.full && (f.loggedAt.IsZero() || time.Since(f.loggedAt) >= alertInterval)
	if report {
		f.logged, f.loggedAt = true, time.Now()
	}
	f.full = true
	f.mu.Unlock()
	if report {
		d.o.Logger.Error(d.fullDiskAdvice(), "dir", d.o.Dir, "free_bytes", d.free.Load(), "reserved_bytes", d.o.MinFreeBytes, "error", cause)
	}
}

// fullDiskAdvice returns advice for the operator. Deleting data helps only if the volume
// is larger than the reserve.
func (d *Disk) fullDiskAdvice() string {
	if s, err := d.Space(); err == nil && s.Total >= 0 && uint64(s.Total) < d.resumeThreshold() {
		return fmt.Sprintf("the volume is too small: it has %d MiB, and the node keeps %d MiB free for itself, so clients cannot write. Use a larger volume",
			s.Total>>20, d.o.MinFreeBytes>>20)
	}
	return "the disk is full: writes are refused until there is room. Delete topics or records, lower the retention, or enlarge the volume; the node resumes automatically"
}

// resumeThreshold returns the free space at which a full disk counts as recovered, well
// above the reserve.
func (d *Disk) resumeThreshold() uint64 { return d.o.MinFreeBytes + d.o.MinFreeBytes/2 }

// checkSpaceAtStart warns at startup if clients will be unable to write.
func (d *Disk) checkSpaceAtStart() {
	if have := d.free.Load(); have < d.o.MinFreeBytes {
		d.reportFull(fmt.Errorf("%w: %d bytes are free", ErrFull, have))
	}
}

// reportShortage logs a lack of descriptors or memory, at most once per alertInterval.
func (d *Disk) reportShortage(cause error) {
	f := &d.alerts
	f.mu.Lock()
	report := f.shortAt.IsZero() || time.Since(f.shortAt) >= alertInterval
	if report {
		f.shortAt = time.Now()
	}
	f.mu.Unlock()
	if report {
		d.o.Logger.Error("the process lacks open files or memory: some reads and writes are refused. Raise the limit (ulimit -n, LimitNOFILE) or lower max.connections; the node resumes automatically",
			"dir", d.o.Dir, "error", cause)
	}
}

// checkSpaceRecovered ends the full-disk episode if there is enough space and no write
// was rejected since the housekeeper's previous call.
func (d *Disk) checkSpaceRecovered() {
	f := &d.alerts
	free := d.free.Load()
	f.mu.Lock()
	over := f.full && !f.rejected && free >= d.resumeThreshold()
	f.rejected = false
	report := over && f.logged
	if over {
		f.full, f.logged = false, false
	}
	f.mu.Unlock()
	if report {
		d.o.Logger.Info("there is room on the disk again: writes are accepted", "dir", d.o.Dir, "free_bytes", free)
	}
}

// Space is the size and free space of the data volume in bytes; -1 means unknown.
type Space struct{ Total, Free int64 }

// Space queries the file system and can block on a slow disk.
func (d *Disk) Space() (Space, error) {
	s := Space{Total: -1, Free: -1}
	free, err := d.o.FS.Free(d.o.Dir)
	if err != nil {
		return s, fmt.Errorf("free space of %s: %w", d.o.Dir, err)
	}
	s.Free = int64(min(free, 1<<63-1))
	total, err := vfs.Total(d.o.FS, d.o.Dir)
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return s, nil
	case err != nil:
		return s, fmt.Errorf("size of the volume of %s: %w", d.o.Dir, err)
	}
	s.Total = int64(min(total, 1<<63-1))
	return s, nil
}
