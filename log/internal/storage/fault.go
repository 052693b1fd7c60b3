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

// diskError is a failed call of the file system that changes something. Inner
// functions return it; who holds no lock any more decides with ioError what it
// means.
type diskError struct{ err error }

func (e *diskError) Error() string { return e.err.Error() }

func (e *diskError) Unwrap() error { return e.err }

// onDisk marks an error of such a call.
func onDisk(what string, err error) error {
	if err == nil {
		return nil
	}
	return &diskError{fmt.Errorf("%s: %w", what, err)}
}

// faultClass is what an error of the file system says about the disk.
type faultClass uint8

const (
	failure  faultClass = iota // the disk cannot be trusted any more
	fullDisk                   // it has no room
	shortage                   // nothing: the process or the system lacks something else
)

// classifyFault decides it, here alone.
//
//	ENOSPC, EDQUOT         there is no room
//	EMFILE, ENFILE         the process or the system cannot open one more file
//	ENOMEM, EAGAIN, EINTR  the kernel had no memory or was interrupted
//	EFBIG                  a file may not grow, by a limit of the process
//	all others             the disk has failed: EIO, EROFS, permissions
//
// After the errors of the first four lines a call has done nothing, or what it did is
// cut off again, so it can be repeated. After a sync it cannot: the kernel may have
// dropped what it could not write. Only a sync that found no file to open never began.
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

// isTransient reports whether what failed can succeed later, without a restart.
func isTransient(err error) bool { return err != nil && classifyFault(err) != failure }

// ioError tells a full disk and a shortage, which the log survives, from a failed disk,
// which nobody does. Other errors pass. The caller holds no lock.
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

// consumeSpace takes an append off the free space until the next look.
func (d *Disk) consumeSpace(bytes int) {
	for {
		have := d.free.Load()
		if d.free.CompareAndSwap(have, have-min(have, uint64(bytes))) {
			return
		}
	}
}

// checkClientSpace refuses appends of clients on a disk whose rest is kept for those
// without which space never comes back: offsets, transactions, replication.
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

// spaceAlerts is whether the disk has refused something for lack of room. A full disk
// refuses a thousand appends a second, each with its own error to its client; the
// operator is told once, with what to do, and once when it is over.
type spaceAlerts struct {
	mu       sync.Mutex
	full     bool      // guarded by mu, as the rest
	logged   bool      // the operator knows
	loggedAt time.Time // when that was
	rejected bool      // since the keeper's last look
	shortAt  time.Time // when a shortage was told last
}

// alertInterval is between two reports of a disk that is full now and then, and of a process
// that lacks something.
const alertInterval = time.Minute

// reportFull notes that there was no room, and for what.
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

// fullDiskAdvice says what an operator can do about a full disk. To delete things helps only
// where the volume has more than what is kept free.
func (d *Disk) fullDiskAdvice() string {
	if s, err := d.Space(); err == nil && s.Total >= 0 && uint64(s.Total) < d.resumeThreshold() {
		return fmt.Sprintf("the volume is too small: it has %d MiB, and the node keeps %d MiB free for itself, so clients cannot write. Use a larger volume",
			s.Total>>20, d.o.MinFreeBytes>>20)
	}
	return "the disk is full: writes are refused until there is room. Delete topics or records, lower the retention, or enlarge the volume; the node goes on by itself"
}

// resumeThreshold is how much must be free before a full disk counts as having room again:
// clearly more than clients must leave.
func (d *Disk) resumeThreshold() uint64 { return d.o.MinFreeBytes + d.o.MinFreeBytes/2 }

// checkSpaceAtStart tells the operator before the first client comes that none can write.
func (d *Disk) checkSpaceAtStart() {
	if have := d.free.Load(); have < d.o.MinFreeBytes {
		d.reportFull(fmt.Errorf("%w: %d bytes are free", ErrFull, have))
	}
}

// reportShortage tells the operator, now and then, that calls fail for lack of something that
// has nothing to do with the disk.
func (d *Disk) reportShortage(cause error) {
	f := &d.alerts
	f.mu.Lock()
	report := f.shortAt.IsZero() || time.Since(f.shortAt) >= alertInterval
	if report {
		f.shortAt = time.Now()
	}
	f.mu.Unlock()
	if report {
		d.o.Logger.Error("the process lacks open files or memory: some reads and writes are refused. Raise the limit (ulimit -n, LimitNOFILE) or lower max.connections; the node goes on by itself",
			"dir", d.o.Dir, "error", cause)
	}
}

// checkSpaceRecovered is the keeper's: the disk is no longer full once there is enough room and
// nobody was refused since the last look.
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

// Space is how large the volume of the data directory is and how much of it is
// free, in bytes; -1 is not known.
type Space struct{ Total, Free int64 }

// Space asks the file system, which may take as long as the disk likes.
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
