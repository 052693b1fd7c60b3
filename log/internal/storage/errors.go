package storage

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/vfs"
)

// Kinds of failure that callers branch on; every error wraps at most one of them.
var (
	// ErrOutOfOrderSequence reports a gap in an idempotent producer's sequence.
	ErrOutOfOrderSequence = errors.New("out of order sequence")
	// ErrInvalidProducerEpoch rejects a batch from a fenced producer.
	ErrInvalidProducerEpoch = errors.New("producer is fenced by a newer epoch")
	// ErrInvalidTxnState rejects a non-transactional batch from a producer with an open
	// transaction in this partition.
	ErrInvalidTxnState = errors.New("producer has an open transaction")
	// ErrCoordinatorFenced rejects a marker from a fenced transaction coordinator.
	ErrCoordinatorFenced = errors.New("transaction coordinator is fenced by a newer epoch")
	// ErrInvalidRecord rejects what a client must not send, such as a control batch, several
	// batches where one is allowed, or a log append time.
	ErrInvalidRecord = errors.New("invalid record batch")
	// ErrOffsetOutOfRange reports an offset below the log start or above the log end.
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrStaleEpoch rejects an append from a former leader, whose epoch is below the latest.
	ErrStaleEpoch = errors.New("stale leader epoch")
	// ErrCorrupt reports damage to durable data. Unless it is a Hole, the replica goes out of
	// service and its files are left untouched for an operator or a peer to repair.
	ErrCorrupt = errors.New("partition is damaged and out of service")
	// ErrFull reports a full disk. Nothing was appended; retry once there is space.
	ErrFull = errors.New("disk is full")
	// ErrShortage reports a lack of file descriptors or memory. The call had no effect and
	// can be retried.
	ErrShortage = errors.New("out of files or memory")
	// ErrFailed follows a failed sync or write, which Options.Fatal has reported. The disk's
	// contents are unknown, so only a restart helps.
	ErrFailed = errors.New("disk has failed")
	// ErrClosed reports that the log or disk is closed, or the log deleted.
	ErrClosed = errors.New("log is closed")
	// ErrRefused reports a data directory that this process must not use.
	ErrRefused = errors.New("data directory refused")
)

// CorruptError locates the damage in a partition. It matches ErrCorrupt.
type CorruptError struct {
	// File is the damaged file and Position the first bad byte in it.
	File     string
	Position int64
	// Durable is the offset up to which data was known to be on disk.
	Durable int64
	// Cause describes the damage.
	Cause error
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("%s: byte %d, below the durable offset %d: %v; %v: restore the partition directory from a replica or a backup",
		e.File, e.Position, e.Durable, e.Cause, ErrCorrupt)
}

// Is matches ErrCorrupt.
func (e *CorruptError) Is(target error) bool { return target == ErrCorrupt }

// Unwrap returns the cause.
func (e *CorruptError) Unwrap() error { return e.Cause }

// inUse is ErrRefused for a locked directory. It also matches vfs.ErrLocked.
type inUse struct{ error }

func (e inUse) Unwrap() []error { return []error{e.error, vfs.ErrLocked} }
