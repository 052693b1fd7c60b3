package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Errors to branch on with errors.Is.
var (
	// ErrFenced: another process took over the transactional id or group instance id, or the
	// coordinator timed the transaction out. Unconfirmed writes may or may not be committed.
	ErrFenced = errors.New("fenced by another process or by the transaction timeout")
	// ErrAborted: the transaction is known to be aborted.
	ErrAborted = errors.New("the transaction was aborted")
	// ErrAbortable: the open transaction can no longer be committed, only aborted.
	ErrAbortable = errors.New("the transaction can only be aborted")
	// ErrRecordRefused: the topic rejects this record, and retrying will not help. From Append it
	// affects only that record; inside a *RefusedRecords it has failed the producer.
	ErrRecordRefused = errors.New("the topic does not take the record")
	// ErrRecordTooLarge is an ErrRecordRefused.
	ErrRecordTooLarge = fmt.Errorf("%w: it is too large", ErrRecordRefused)
	// ErrUnknownOutcome: the transaction may or may not have committed.
	ErrUnknownOutcome = errors.New("the transaction's outcome is not known")
	// ErrGeneration: this member's group generation is no longer current.
	ErrGeneration = errors.New("no longer a member of the group in this generation")
	// ErrUnknownTopic: there is no such topic or partition.
	ErrUnknownTopic = errors.New("unknown topic or partition")
	// ErrTopicExists: the topic to create already exists.
	ErrTopicExists = errors.New("topic exists")
	// ErrTopicRecreated: the topic was deleted and recreated, which invalidates its offsets.
	ErrTopicRecreated = errors.New("topic was deleted and created again")
	// ErrNotAuthorized: the ACLs do not allow the request. The kerr error wrapped
	// alongside it identifies the resource type.
	ErrNotAuthorized = errors.New("not authorized")
	// ErrUnsupported: the brokers do not implement a request, and retrying will not help.
	ErrUnsupported = errors.New("the cluster does not support the request")
	// ErrClosed: used after Close.
	ErrClosed = errors.New("closed")
	// ErrRetriable is wrapped by transient broker errors, such as a leader change. Only
	// calls that make a single attempt return them.
	ErrRetriable = errors.New("retriable")
)

// OffsetOutOfRangeError reports an offset outside the log: retention removed it, or the
// log is shorter than the consumer expects.
type OffsetOutOfRangeError struct {
	Partition TopicPartition
	Offset    int64 // the requested offset
	LogStart  int64 // the log start offset; -1 if unknown
	End       int64 // the high watermark; -1 if unknown
}

func (e *OffsetOutOfRangeError) Error() string {
	if e.Offset < e.LogStart {
		return fmt.Sprintf("%s: offsets %d to %d are gone (removed by retention or DeleteRecords); the log now starts at %d", e.Partition, e.Offset, e.LogStart-1, e.LogStart)
	}
	if e.LogStart < 0 || e.End < 0 {
		return fmt.Sprintf("%s: offset %d is not in the log", e.Partition, e.Offset)
	}
	return fmt.Sprintf("%s: offset %d is not in the log, which holds %d to %d", e.Partition, e.Offset, e.LogStart, e.End)
}

// kind classifies an error code by how the client must react.
type kind uint8

const (
	kindOK        kind = iota
	kindRetriable      // retry after a backoff
	kindRefresh        // refresh the metadata, then retry
	kindAbortable      // the open transaction failed; the producer is still usable
	kindFenced         // another process took over the id
	kindMember         // the group membership is over
	kindFatal          // retrying does not help
)

// classify returns the kind of a broker's error code. All codes are classified here.
func classify(code int16) kind {
	switch kerr.TypedErrorForCode(code) {
	case nil:
		return kindOK
	case kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.UnknownTopicOrPartition,
		kerr.UnknownTopicID, kerr.InconsistentTopicID, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
		kerr.KafkaStorageError, kerr.ReplicaNotAvailable, kerr.ListenerNotFound:
		return kindRefresh
	case kerr.RequestTimedOut, kerr.NetworkException, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend,
		kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.NotController,
		kerr.ConcurrentTransactions, kerr.UnstableOffsetCommit, kerr.OffsetNotAvailable,
		kerr.ThrottlingQuotaExceeded, kerr.FetchSessionIDNotFound, kerr.InvalidFetchSessionEpoch,
		kerr.FetchSessionTopicIDError, kerr.CorruptMessage, kerr.EligibleLeadersNotAvailable:
		return kindRetriable
	case kerr.InvalidProducerEpoch, kerr.ProducerFenced, kerr.TransactionCoordinatorFenced, kerr.FencedInstanceID:
		return kindFenced
	case kerr.IllegalGeneration, kerr.UnknownMemberID, kerr.RebalanceInProgress, kerr.StaleMemberEpoch, kerr.FencedMemberEpoch:
		return kindMember
	case kerr.TransactionAbortable, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.DuplicateSequenceNumber,
		kerr.InvalidProducerIDMapping, kerr.InvalidTxnState, kerr.MessageTooLarge, kerr.RecordListTooLarge,
		kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed,
		kerr.PolicyViolation, kerr.OffsetMetadataTooLarge, kerr.OperationNotAttempted:
		return kindAbortable
	}
	return kindFatal
}

// sentinel returns the exported error for a kind, or nil.
func (k kind) sentinel() error {
	switch k {
	case kindRetriable, kindRefresh:
		return ErrRetriable
	case kindAbortable:
		return ErrAbortable
	case kindFenced:
		return ErrFenced
	case kindMember:
		return ErrGeneration
	}
	return nil
}

// BrokerError is an error response from a broker. It matches both the code's kerr error
// and the corresponding sentinel.
type BrokerError struct {
	Op      string // the operation, such as "commit offsets of group g"
	Code    int16
	Message string // the broker's error message, if any
	kind    kind
}

func (e *BrokerError) Error() string {
	cause := kerr.ErrorForCode(e.Code)
	known := kerr.TypedErrorForCode(e.Code)
	switch {
	case e.Message == "" || e.Message == cause.Error() || known != nil && e.Message == known.Message:
		return e.Op + ": " + cause.Error()
	case known == nil:
		return e.Op + ": " + e.Message + " (" + cause.Error() + ")"
	}
	return e.Op + ": " + e.Message + " (" + known.Message + ")" // more specific than the code's description
}

// Unwrap returns the code's kerr error and the matching sentinels.
func (e *BrokerError) Unwrap() []error {
	errs := []error{kerr.ErrorForCode(e.Code)}
	switch kerr.TypedErrorForCode(e.Code) {
	case kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed:
		errs = append(errs, ErrNotAuthorized)
	}
	if s := e.kind.sentinel(); s != nil {
		errs = append(errs, s)
	}
	if tooLarge(e.Code) {
		errs = append(errs, ErrRecordTooLarge)
	} else if rejectsRecords(e.Code) {
		errs = append(errs, ErrRecordRefused)
	}
	return errs
}

// brokerError returns the error for a code, or nil for 0.
func brokerError(code int16, message *string, format string, args ...any) error {
	if code == 0 {
		return nil
	}
	e := &BrokerError{Op: fmt.Sprintf(format, args...), Code: code, kind: classify(code)}
	if message != nil {
		e.Message = *message
	}
	return e
}

// retriable reports whether the code calls for another attempt.
func retriable(code int16) bool {
	k := classify(code)
	return k == kindRetriable || k == kindRefresh
}

// transient reports whether a failed request is worth retrying. Broker errors are judged by
// their code. Others count as network errors, which are transient until ctx ends.
func transient(ctx context.Context, err error) bool {
	if ctx.Err() != nil || errors.Is(err, ErrUnknownTopic) || errors.Is(err, ErrUnsupported) || errors.Is(err, ErrClosed) || errors.Is(err, kgo.ErrClientClosed) {
		return false
	}
	if brokerErr, ok := errors.AsType[*BrokerError](err); ok {
		return brokerErr.kind == kindRetriable || brokerErr.kind == kindRefresh
	}
	return true
}
