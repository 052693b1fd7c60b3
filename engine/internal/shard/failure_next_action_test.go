package shard

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/statestore"
)

func TestNextAction(t *testing.T) {
	var (
		running     = situation{owned: true}
		inDoubt     = situation{}
		hasRun      = situation{owned: true, committed: true}
		stopping    = situation{owned: true, stopping: true}
		replaced    = situation{leaseEnded: true}
		rejoined    = situation{owned: true, leaseEnded: true}
		backfilling = situation{owned: true, privateLog: true}
		slow        = situation{owned: true, timedOut: true}
		again       = situation{owned: true, wasOutOfRange: true}
		starting    = situation{takingOver: true}

		fullDisk = &fs.PathError{Op: "write", Path: "f", Err: syscall.ENOSPC}
		refused  = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		gap      = &client.OffsetOutOfRangeError{Offset: 3, LogStart: 5, End: 9}
		cutTail  = &client.OffsetOutOfRangeError{Offset: 12, LogStart: 5, End: 9}
		damage   = errors.Join(statestore.ErrDisk, statestore.ErrDamaged)
		node     = &dsl.Node{}
	)
	for _, c := range []struct {
		name string
		err  error
		when situation
		want action
	}{
		{"a full disk", fullDisk, running, giveUp},
		{"a refused connection", refused, running, backOff},
		{"a transient failure of a connector", connectors.ErrTransient, running, backOff},
		{"a record that would be refused again", errors.Join(client.ErrRecordRefused, client.ErrAbortable), running, giveUp},
		{"new splits", errSplitsChanged, running, readNewSplits},

		{"a row that must not fail, whatever its cause", &dataflow.RowFailure{Cause: refused}, running, giveUp},
		{"state of another layout, found by an operator", &dataflow.NodeFailure{Node: node, Cause: &statestore.LayoutError{}}, running, giveUp},
		{"an operator fails, whatever its cause", &dataflow.NodeFailure{Node: node, Cause: refused}, running, findFailingRow},
		{"it fails on one row", &dataflow.PoisonRow{Node: node, Cause: refused}, running, skipFailingRow},
		{"the log refuses records", &client.RefusedRecords{Cause: client.ErrRecordTooLarge}, running, findRefusedRows},

		{"an operator cannot read its state", &dataflow.NodeFailure{Node: node, Cause: statestore.ErrDisk}, running, giveUp},
		{"it finds damage", &dataflow.NodeFailure{Node: node, Cause: damage}, running, restoreState},
		{"a take-over does", damage, starting, restoreState},

		{"the changelog was trimmed", &committed.ChangelogLoss{}, running, rewriteState},
		{"it was, and the state in memory is in doubt", &committed.ChangelogLoss{}, inDoubt, rejoin},
		{"input is missing", gap, running, reviewInput},
		{"it still is after a take-over", gap, again, giveUp},
		{"a partition has lost its end", cutTail, again, reportLostInput},
		{"input is missing in a replay", gap, backfilling, giveUp},

		{"a rebalance", client.ErrRebalance, running, retry},
		{"a rebalance during a replay", client.ErrRebalance, backfilling, rejoin},
		{"the lease has ended", memberLost{fullDisk}, replaced, retry},
		{"a successor has fenced the epoch", client.ErrFenced, replaced, retry},
		{"a successor may be the cause of any failure", fullDisk, replaced, yield},
		{"but not if this worker has the pipeline back", fullDisk, rejoined, giveUp},

		{"fenced within the lease", client.ErrFenced, running, shrinkEpoch},
		{"aborted after the timeout", client.ErrAbortable, slow, shrinkEpoch},
		{"aborted before it", client.ErrAbortable, running, backOff},

		{"denied from the start", client.ErrNotAuthorized, running, reportDenial},
		{"denied after a commit", client.ErrNotAuthorized, hasRun, awaitRights},

		{"the last epoch fails", refused, stopping, stopUncommitted},
		{"a replaced worker has fenced it", client.ErrFenced, stopping, stopQuietly},
		{"it has timed out", client.ErrFenced, situation{owned: true, stopping: true, timedOut: true}, stopUncommitted},
		{"it falls to the next worker", client.ErrGeneration, situation{stopping: true, leaseEnded: true}, stopQuietly},
		{"only a standby has come or gone", client.ErrGeneration, stopping, retry},
		{"a source has gained splits meanwhile", errSplitsChanged, stopping, retry},
		{"a shard has missed its cut", client.ErrGeneration, situation{owned: true, stopping: true, distributed: true}, stopQuietly},

		{"a take-over is stopped", fullDisk, situation{takingOver: true, stopping: true}, stopQuietly},
		{"it finds its name in use", errors.Join(client.ErrFenced, kerr.FencedInstanceID), starting, reportDuplicate},
		{"it is denied", client.ErrNotAuthorized, starting, reportDenial},
		{"it is denied after a commit", client.ErrNotAuthorized, situation{takingOver: true, committed: true}, awaitRights},
		{"it is fenced", client.ErrFenced, starting, backOff},
		{"its session expires", client.ErrSessionExpired, starting, backOff},
		{"it cannot connect", refused, starting, backOff},
		{"it finds something wrong", gap, starting, giveUpTakeOver},
	} {
		if got := nextAction(fmt.Errorf("wrapped: %w", c.err), c.when); got != c.want {
			t.Errorf("%s: %s; want %s", c.name, got, c.want)
		}
	}
}
