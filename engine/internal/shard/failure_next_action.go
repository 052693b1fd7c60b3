package shard

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/shuffle"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/statestore"
)

// This file decides what follows a failure, with pure functions. failure_recovery.go carries out the decision.

// situation is what the action after a failure depends on, besides the error.
type situation struct {
	takingOver bool // a take-over has failed, not an execution
	stopping   bool // the run was asked to end
	committed  bool // an epoch has committed since the pipeline was opened
	topicLeft  bool // a topic that a pattern has matched is gone, or back

	// The other fields are set only after the failure of an execution.
	privateLog    bool // the shard has its log to itself, as in a backfill or a trial
	distributed   bool // the shard has peers, so it can stop only at a cut
	leaseEnded    bool // the group has taken the pipeline from this worker
	owned         bool // the epoch's outcome is known, and no other worker has committed
	layoutBroken  bool // the layout's shards cannot continue; see committed.BrokenLayout
	timedOut      bool // the epoch has lasted as long as a transaction may
	wasOutOfRange bool // an offset was missing in an earlier attempt at this epoch too

	lateTopicDeleted bool // the next attempt creates it again
}

// action is what a shard does after a failure.
type action string

// These actions end the run.
const (
	giveUp          action = "give up"
	giveUpTakeOver  action = "give up, unless a successor was the cause"
	stopQuietly     action = "stop"               // the next worker repeats the epoch
	stopUncommitted action = "stop with an error" // the last epoch could not be committed
	reportDuplicate action = "report another process with this worker's name"
	reportDenial    action = "report the missing ACLs"
	reportBroken    action = "commit the verdict on a source or sink, and report it"
	reportLostInput action = "report that a partition has lost records that were read"
)

// These actions lead to another attempt.
const (
	retry           action = "retry"
	backOff         action = "wait, then retry"
	awaitRights     action = "report the missing ACLs, wait, then retry" // an ACL may have been removed by mistake
	readNewSplits   action = "retry with the new splits"
	repeatInParts   action = "retry with fewer rows in each epoch"
	rejoin          action = "take over again"
	yield           action = "warn, and take over again" // a successor may be the cause; if not, the failure recurs
	reviewInput     action = "take over again, to explain or skip a gap"
	shrinkEpoch     action = "wait, then take over again with smaller epochs"
	restoreState    action = "take over again, and restore damaged state from the changelog"
	rewriteState    action = "write the state to the changelog again"
	findRefusedRows action = "retry, and send the refused records to the error port"
	findFailingRow  action = "retry row by row"
	skipFailingRow  action = "retry, and send the failing row to the error port"
)

// nextAction decides what follows a failure. The order of the cases matters, since one error can be of several kinds.
func nextAction(err error, s situation) action {
	if s.takingOver {
		return nextTakeOverAction(err, s)
	}
	regrouped := membership.MustRejoin(err) || s.leaseEnded && (is[memberLost](err) || errors.Is(err, client.ErrFenced))
	newInput := errors.Is(err, errSplitsChanged) || errors.Is(err, errRedriveAsked)
	needsReview := errors.Is(err, errTargetRecreated) || errors.Is(err, committed.ErrCompacted) || s.topicLeft || errors.Is(err, committed.ErrTopicsChanged)
	switch {
	case is[*connectors.BrokenError](err) && !s.privateLog && s.owned:
		return reportBroken
	case is[*connectors.BrokenError](err) && !s.privateLog && !s.stopping:
		return yield // the cause may be a successor, which also moves replication slots and markers
	case s.stopping && (regrouped || newInput) && s.owned && !s.privateLog && !s.distributed:
		return retry // no other worker has taken over, and none may come to deliver the rows that wait
	case s.stopping && (regrouped || newInput || needsReview || is[*dataflow.Outage](err) || is[*dataflow.Overrun](err)):
		return stopQuietly
	case s.stopping && errors.Is(err, client.ErrFenced) && !s.timedOut:
		return stopQuietly // a replaced worker has woken, which an epoch notices only when it commits
	case s.stopping:
		return stopUncommitted
	case errors.Is(err, statestore.ErrDisk):
		return afterDiskFault(err)
	case s.layoutBroken, needsReview:
		return rejoin
	case !regrouped && s.leaseEnded && !s.owned && !s.privateLog:
		return yield
	case is[*dataflow.Overrun](err):
		return repeatInParts
	case newInput:
		return readNewSplits
	case is[*dataflow.RowFailure](err), is[*statestore.LayoutError](err):
		return giveUp
	case is[*committed.ChangelogLoss](err) && s.owned:
		return rewriteState
	case is[*committed.ChangelogLoss](err):
		return rejoin // the take-over must load the state first
	case is[*client.OffsetOutOfRangeError](err):
		return afterOutOfRange(err, s)
	case errors.Is(err, client.ErrTopicRecreated) && !s.privateLog && !s.wasOutOfRange:
		return reviewInput // the topic may have been restored from a backup
	case errors.Is(err, shuffle.ErrRecord) && !s.wasOutOfRange:
		return reviewInput // a successor may have moved on
	case is[*client.RefusedRecords](err):
		return findRefusedRows
	case is[*dataflow.PoisonRow](err):
		return skipFailingRow
	case is[*dataflow.NodeFailure](err):
		return findFailingRow
	case regrouped && s.privateLog:
		return rejoin // a backfill cannot rejoin, but the shard that has started it can
	case regrouped:
		return retry
	case is[*connector.WriterDenied](err) && !as[*connector.WriterDenied](err).Revoked:
		return reportDenial // only a record shows that the right is needed, so epochs may have committed without it
	case errors.Is(err, client.ErrNotAuthorized):
		return afterDenial(s)
	case errors.Is(err, client.ErrFenced), errors.Is(err, client.ErrAbortable) && s.timedOut:
		return shrinkEpoch // the transaction has timed out, unless a replaced worker has fenced it
	case retriable(err), s.lateTopicDeleted:
		return backOff
	}
	return giveUp
}

func nextTakeOverAction(err error, s situation) action {
	switch {
	case s.stopping:
		return stopQuietly
	case errors.Is(err, statestore.ErrDisk):
		return afterDiskFault(err)
	case errors.Is(err, kerr.FencedInstanceID):
		return reportDuplicate
	case errors.Is(err, client.ErrNotAuthorized):
		return afterDenial(s)
	case retriable(err), membership.MustRejoin(err), errors.Is(err, client.ErrFenced), s.topicLeft:
		return backOff
	}
	return giveUpTakeOver
}

// afterDiskFault ends the run unless the changelog can help. No row is to blame, and a standby may
// have a better disk.
func afterDiskFault(err error) action {
	if errors.Is(err, statestore.ErrDamaged) {
		return restoreState
	}
	return giveUp
}

func afterDenial(s situation) action {
	if s.committed {
		return awaitRights
	}
	return reportDenial
}

func afterOutOfRange(err error, s situation) action {
	switch lost := as[*client.OffsetOutOfRangeError](err); {
	case s.privateLog:
		return giveUp
	case !s.wasOutOfRange:
		return reviewInput // the take-over may also find that a successor has moved on
	case lost.Offset < lost.LogStart:
		return giveUp
	}
	return reportLostInput
}

// is reports whether err wraps an error of type E.
func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// as returns the error of type E that err wraps, or the zero value.
func as[E error](err error) E {
	e, _ := errors.AsType[E](err)
	return e
}

// memberLost ends an execution whose membership in the group is over.
type memberLost struct{ error }

func (m memberLost) Unwrap() error { return m.error }

// retriable reports whether a retry may succeed.
func retriable(err error) bool {
	if errors.Is(err, client.ErrRecordRefused) {
		return false // a retry would send the same record
	}
	return errno.IsNetwork(err) || vfs.OutOfFiles(err) || errors.Is(err, connectors.ErrTransient) || errors.Is(err, client.ErrRetriable) || errors.Is(err, client.ErrAborted) || errors.Is(err, client.ErrAbortable)
}
