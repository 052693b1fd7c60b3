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

// meaning is what an error of the file system says about the disk.
type meaning uint8

const (
	failure  meaning = iota // the disk cannot be trusted any more
	fullDisk                // it has no room
	shortage                // nothing: the process or the system lacks something else
)

// meaningOf decides it, here alone.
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
func meaningOf(err error) meaning {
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

// passes reports whether what failed can succeed later, without a restart.
func passes(err error) bool { return err != nil && meaningOf(err) != failure }

// ioError tells a full disk and a shortage, which the log survives, from a failed disk,
// which nobody does. Other errors pass. The caller holds no lock.
func (d *Disk) ioError(err error) error {
	if err == nil {
		return nil
	}
	switch meaningOf(err) {
	case fullDisk:
		d.refusedFor(err)
		return fmt.Errorf("%w: %w: make room on the disk of %s", ErrFull, err, d.o.Dir)
	case shortage:
		d.shortOf(err)
		return fmt.Errorf("%w: %w", ErrShortage, err)
	}
	var failed *diskError
	if errors.As(err, &failed) {
		return d.fail(failed.err)
	}
	return err
}

// measure looks up the free space.
func (d *Disk) measure() error {
	n, err := d.o.FS.Free(d.o.Dir)
	if err != nil {
		return fmt.Errorf("free space: %w", err)
	}
	d.free.Store(n)
	return nil
}

// spend takes an append off the free space until the next look.
func (d *Disk) spend(bytes int) {
	for {
		have := d.free.Load()
		if d.free.CompareAndSwap(have, have-min(have, uint64(bytes))) {
			return
		}
	}
}

// admitClient refuses appends of clients on a disk whose rest is kept for those
// without which space never comes back: offsets, transactions, replication.
func (d *Disk) admitClient(bytes int) error {
	need := d.o.MinFreeBytes + uint64(bytes)
	if d.free.Load() >= need {
		return nil
	}
	if err := d.measure(); err != nil {
		return err
	}
	have := d.free.Load()
	if have >= need {
		return nil
	}
	err := fmt.Errorf("%w: %d bytes are left and %d are kept for the node itself: make room on the disk of %s",
		ErrFull, have, d.o.MinFreeBytes, d.o.Dir)
	d.refusedFor(err)
	return err
}

// fullness is whether the disk has refused something for lack of room. A full disk
// refuses a thousand appends a second, each with its own error to its client; the
// operator is told once, with what to do, and once when it is over.
type fullness struct {
	mu      sync.Mutex
	full    bool      // guarded by mu, as the rest
	told    bool      // the operator knows
	toldAt  time.Time // when that was
	refused bool      // since the keeper's last look
	shortAt time.Time // when a shortage was told last
}

// tellAgain is between two reports of a disk that is full now and then, and of a process
// that lacks something.
const tellAgain = time.Minute

// refusedFor notes that there was no room, and for what.
func (d *Disk) refusedFor(cause error) {
	f := &d.fullness
	f.mu.Lock()
	f.refused = true
	tell := !f.full && (f.toldAt.IsZero() || time.Since(f.toldAt) >= tellAgain)
	if tell {
		f.told, f.toldAt = true, time.Now()
	}
	f.full = true
	f.mu.Unlock()
	if tell {
		d.o.Logger.Error(d.roomAdvice(), "dir", d.o.Dir, "free_bytes", d.free.Load(), "reserved_bytes", d.o.MinFreeBytes, "error", cause)
	}
}

// roomAdvice says what an operator can do about a full disk. To delete things helps only
// where the volume has more than what is kept free.
func (d *Disk) roomAdvice() string {
	if s, err := d.Space(); err == nil && s.Total >= 0 && uint64(s.Total) < d.enoughRoom() {
		return fmt.Sprintf("the volume is too small: it has %d MiB, and the node keeps %d MiB free for itself, so clients cannot write. Use a larger volume",
			s.Total>>20, d.o.MinFreeBytes>>20)
	}
	return "the disk is full: writes are refused until there is room. Delete topics or records, lower the retention, or enlarge the volume; the node goes on by itself"
}

// enoughRoom is how much must be free before a full disk counts as having room again:
// clearly more than clients must leave.
func (d *Disk) enoughRoom() uint64 { return d.o.MinFreeBytes + d.o.MinFreeBytes/2 }

// lookAtStart tells the operator before the first client comes that none can write.
func (d *Disk) lookAtStart() {
	if have := d.free.Load(); have < d.o.MinFreeBytes {
		d.refusedFor(fmt.Errorf("%w: %d bytes are free", ErrFull, have))
	}
}

// shortOf tells the operator, now and then, that calls fail for lack of something that
// has nothing to do with the disk.
func (d *Disk) shortOf(cause error) {
	f := &d.fullness
	f.mu.Lock()
	tell := f.shortAt.IsZero() || time.Since(f.shortAt) >= tellAgain
	if tell {
		f.shortAt = time.Now()
	}
	f.mu.Unlock()
	if tell {
		d.o.Logger.Error("the process lacks open files or memory: some reads and writes are refused. Raise the limit (ulimit -n, LimitNOFILE) or lower max.connections; the node goes on by itself",
			"dir", d.o.Dir, "error", cause)
	}
}

// lookForRoom is the keeper's: the disk is no longer full once there is enough room and
// nobody was refused since the last look.
func (d *Disk) lookForRoom() {
	f := &d.fullness
	free := d.free.Load()
	f.mu.Lock()
	over := f.full && !f.refused && free >= d.enoughRoom()
	f.refused = false
	tell := over && f.told
	if over {
		f.full, f.told = false, false
	}
	f.mu.Unlock()
	if tell {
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
