package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/text/bytesize"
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
	case errno.Is(err, syscall.ENOMEM, syscall.EAGAIN, syscall.EINTR, syscall.EFBIG):
		return shortage
	}
	return failure
}

func isFull(err error) bool {
	return errno.Is(err, syscall.ENOSPC, syscall.EDQUOT)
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
		d.space.reportFull(err)
		return fmt.Errorf("%w: %w: make room on the disk of %s", ErrFull, err, d.o.Dir)
	case shortage:
		d.space.reportShortage(err)
		return fmt.Errorf("%w: %w", ErrShortage, err)
	}
	var failed *diskError
	if errors.As(err, &failed) {
		return d.fail(failed.err)
	}
	return err
}

// spaceMonitor tracks free space and rate-limits log messages about exhausted resources.
// A full disk can reject a thousand appends a second; the operator gets one message with
// advice, and one when the condition ends.
type spaceMonitor struct {
	d           *Disk
	free        atomic.Uint64 // bytes at the last refresh, minus appends since
	used, total atomic.Int64  // bytes of the volume when it was last measured; 0 if unknown

	mu       sync.Mutex
	full     bool      // mu guards this and the following fields
	logged   bool      // the current episode was logged
	loggedAt time.Time // when a full disk was last logged
	rejected bool      // a write was rejected since the housekeeper's last check
	shortAt  time.Time // when a shortage was last logged
}

// refresh looks up the free space.
func (m *spaceMonitor) refresh() error {
	n, err := m.d.o.FS.Free(m.d.o.Dir)
	if err != nil {
		return fmt.Errorf("free space: %w", err)
	}
	m.free.Store(n)
	return nil
}

// measure updates what Health reports of the volume, after a refresh.
func (m *spaceMonitor) measure() {
	if total, err := vfs.Total(m.d.o.FS, m.d.o.Dir); err == nil {
		m.total.Store(int64(total))
		m.used.Store(int64(total - min(total, m.free.Load())))
	}
}

// consume lowers the estimate of free space until the next refresh.
func (m *spaceMonitor) consume(bytes int) {
	for {
		have := m.free.Load()
		if m.free.CompareAndSwap(have, have-min(have, uint64(bytes))) {
			return
		}
	}
}

// admit rejects appends that would use the reserve, which is for the writes that freeing
// space depends on: metadata, offsets and transactions. Replication carries both kinds of
// writes and may use half of it.
func (m *spaceMonitor) admit(origin Origin, bytes int) error {
	need := m.d.o.MinFreeBytes + uint64(bytes)
	switch origin {
	case Coordinator:
		return nil
	case Replication:
		need -= m.d.o.MinFreeBytes / 2
	}
	if m.free.Load() >= need {
		return nil
	}
	if err := m.refresh(); err != nil {
		return err
	}
	have := m.free.Load()
	if have >= need {
		return nil
	}
	err := fmt.Errorf("%w: %d bytes are left and %d are kept for the node itself: make room on the disk of %s",
		ErrFull, have, m.d.o.MinFreeBytes, m.d.o.Dir)
	m.reportFull(err)
	return err
}

// alertInterval is the minimum time between two alerts of one kind.
const alertInterval = time.Minute

// reportFull notes a write rejected for lack of space, and logs it if due.
func (m *spaceMonitor) reportFull(cause error) {
	m.mu.Lock()
	m.rejected = true
	report := !m.full && (m.loggedAt.IsZero() || time.Since(m.loggedAt) >= alertInterval)
	if report {
		m.logged, m.loggedAt = true, time.Now()
	}
	m.full = true
	m.mu.Unlock()
	if report {
		m.d.o.Logger.Error(m.fullDiskAdvice(), "dir", m.d.o.Dir, "free_bytes", m.free.Load(), "reserved_bytes", m.d.o.MinFreeBytes, "error", cause)
	}
}

// fullDiskAdvice returns advice for the operator. Deleting data helps only if the volume
// is larger than the reserve.
func (m *spaceMonitor) fullDiskAdvice() string {
	if s, err := m.d.Space(); err == nil && s.Total >= 0 && uint64(s.Total) < m.resumeThreshold() {
		return fmt.Sprintf("the volume is too small: it has %s, and the node keeps %s free for itself, so clients cannot write. Use a larger volume",
			bytesize.Format(s.Total), bytesize.Format(int64(m.d.o.MinFreeBytes)))
	}
	return "the disk is full: writes are refused until there is room. Delete topics or records, lower the retention, or enlarge the volume; the node resumes automatically"
}

// resumeThreshold returns the free space at which a full disk counts as recovered, well
// above the reserve.
func (m *spaceMonitor) resumeThreshold() uint64 { return m.d.o.MinFreeBytes + m.d.o.MinFreeBytes/2 }

// checkAtStart warns at startup if clients will be unable to write.
func (m *spaceMonitor) checkAtStart() {
	m.measure()
	if have := m.free.Load(); have < m.d.o.MinFreeBytes {
		m.reportFull(fmt.Errorf("%w: %d bytes are free", ErrFull, have))
	}
}

// reportShortage logs a lack of descriptors or memory, at most once per alertInterval.
func (m *spaceMonitor) reportShortage(cause error) {
	m.mu.Lock()
	report := m.shortAt.IsZero() || time.Since(m.shortAt) >= alertInterval
	if report {
		m.shortAt = time.Now()
	}
	m.mu.Unlock()
	if report {
		m.d.o.Logger.Error("the process lacks open files or memory: some reads and writes are refused. Raise the limit (ulimit -n, LimitNOFILE) or lower max.connections; the node resumes automatically",
			"dir", m.d.o.Dir, "error", cause)
	}
}

// checkRecovered ends the full-disk episode if there is enough space and no write
// was rejected since the housekeeper's previous call.
func (m *spaceMonitor) checkRecovered() {
	free := m.free.Load()
	m.mu.Lock()
	over := m.full && !m.rejected && free >= m.resumeThreshold()
	m.rejected = false
	report := over && m.logged
	if over {
		m.full, m.logged = false, false
	}
	m.mu.Unlock()
	if report {
		m.d.o.Logger.Info("there is room on the disk again: writes are accepted", "dir", m.d.o.Dir, "free_bytes", free)
	}
}

// Health is what a node tells the controller about its disk.
type Health struct {
	// LongestSync is the age of the oldest write or sync that is still running.
	LongestSync time.Duration
	// Full is set while clients cannot write, and after a rejected write until there is
	// ample room again.
	Full bool
	// UsedBytes and TotalBytes describe the volume about a second ago; 0 means unknown.
	UsedBytes, TotalBytes int64
}

// Health never waits for the disk.
func (d *Disk) Health() Health {
	m := &d.space
	m.mu.Lock()
	defer m.mu.Unlock()
	return Health{
		LongestSync: d.watched.Longest(), Full: m.full || m.free.Load() < d.o.MinFreeBytes,
		UsedBytes: m.used.Load(), TotalBytes: m.total.Load(),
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
