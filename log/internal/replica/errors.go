package replica

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

// These fail an append that may still commit.
var (
	errNewEpoch     error = meta.Errorf(kerr.NotLeaderForPartition, "%v", replication.ErrEpochEnded)
	errTooFewInSync error = meta.Errorf(kerr.NotEnoughReplicasAfterAppend, "%v", replication.ErrTooFewInSync)
	errClosing      error = meta.Errorf(kerr.NotLeaderForPartition, "the node is closing")
)

// errTruncated sends a consumer back to the leader.
var errTruncated error = meta.Errorf(kerr.NotLeaderForPartition, "this follower is truncating its log")

var errLastCopyShort = errors.New("its log lacks committed records, and no other replica is in sync: stop the node and restore the " +
	"partition's directory from a backup, or create the file accept-loss in it to go on without those records")

// ackError returns the error of a replication.Ack with its Kafka code.
func ackError(err error) error {
	switch err {
	case replication.ErrEpochEnded:
		return errNewEpoch
	case replication.ErrTooFewInSync:
		return errTooFewInSync
	}
	return err
}

// isTransient reports a lack of disk space, descriptors or memory.
func isTransient(err error) bool {
	return errors.Is(err, storage.ErrFull) || errors.Is(err, storage.ErrShortage)
}

// codes maps storage errors to Kafka error codes. The first match wins.
var codes = []struct {
	kind error
	code *kerr.Error
}{
	{tier.ErrSlow, kerr.RequestTimedOut},
	{storage.ErrOutOfOrderSequence, kerr.OutOfOrderSequenceNumber},
	{storage.ErrInvalidProducerEpoch, kerr.InvalidProducerEpoch},
	{storage.ErrInvalidTxnState, kerr.InvalidTxnState},
	{storage.ErrCoordinatorFenced, kerr.TransactionCoordinatorFenced},
	{storage.ErrInvalidRecord, kerr.InvalidRecord},
	{storage.ErrOffsetOutOfRange, kerr.OffsetOutOfRange},
	{storage.ErrStaleEpoch, kerr.NotLeaderForPartition},
	{record.ErrTooLarge, kerr.MessageTooLarge},
	{record.ErrMagic, kerr.UnsupportedForMessageFormat},
	{record.ErrCodec, kerr.UnsupportedCompressionType},
	{record.ErrCorrupt, kerr.CorruptMessage},
	// The client retries these, possibly on another broker.
	{storage.ErrCorrupt, kerr.KafkaStorageError},
	{storage.ErrFull, kerr.KafkaStorageError},
	{storage.ErrShortage, kerr.KafkaStorageError},
	{storage.ErrFailed, kerr.KafkaStorageError},
	{storage.ErrClosed, kerr.NotLeaderForPartition},
}

// withCode attaches the Kafka error code to a storage error, for errors.As.
func withCode(err error) error {
	if err == nil {
		return nil
	}
	for _, c := range codes {
		if errors.Is(err, c.kind) {
			return &codedError{err, c.code}
		}
	}
	return &codedError{err, kerr.KafkaStorageError}
}

// codedError is a storage error with its Kafka code.
type codedError struct {
	cause error
	code  *kerr.Error
}

func (e *codedError) Error() string   { return e.cause.Error() }
func (e *codedError) Unwrap() []error { return []error{e.cause, e.code} }
