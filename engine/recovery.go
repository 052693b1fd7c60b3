package engine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/statestore"
)

// replacedMeanwhile reports whether the worker has lost the pipeline during a take-over. What looked
// inconsistent was then perhaps its successor's progress.
func (c *coordinator) replacedMeanwhile() bool {
	if c.p.member == nil {
		return false
	}
	ctx, cancel := c.untilStopped()
	defer cancel()
	tenure, err := c.p.group.acquire(ctx, nil)
	return errors.Is(err, errReplaced) || err == nil && tenure != c.p.member
}

// afterFailure recovers from a failed generation. It returns nil if the run should retry.
func (c *coordinator) afterFailure(err error) error {
	p := c.p
	p.Aborts.Add(1)
	c.failures++
	written := p.uncommitted.Load() - p.writer.Unacknowledged()
	tenure := p.member
	if resolved, serr := p.resolveEpoch(c.ctx); serr != nil {
		return errors.Join(err, serr)
	} else if !resolved {
		c.owned = false
	}
	regrouped := lostGroup(err) || tenure.ended() && (errors.As(err, new(memberLost)) || errors.Is(err, client.ErrFenced))
	if !regrouped && tenure.ended() && !c.owned && p.group != nil && !c.stopped() {
		// A successor may be the cause, as by writing to a sink's file. If not, it fails likewise.
		p.logger.Warn("an epoch failed after this worker had lost the pipeline", "error", err)
		return nil
	}
	if c.stopped() && regrouped {
		return errStopped // the next worker repeats the epoch
	}
	if c.stopped() {
		return fmt.Errorf("the last epoch could not be committed: %w", err)
	}
	var poison *poisonRow
	var own *nodeFailure
	var fail *RowFailure
	var rejected *client.RefusedRecords
	var trimmed *changelogLoss
	var lost *client.OffsetOutOfRangeError
	switch {
	case errors.Is(err, errSplitsChanged):
		p.logger.Info("a source has new splits; reading them too")
		return nil
	case errors.As(err, &fail):
		return err
	case errors.As(err, new(*statestore.LayoutError)):
		return err
	case errors.As(err, &trimmed):
		return c.afterChangelogLoss(trimmed)
	case errors.As(err, &lost):
		return c.afterOutOfRange(lost, err)
	case errors.As(err, &rejected):
		return c.afterRejection(rejected, err)
	case errors.As(err, &poison):
		return c.afterPoison(poison)
	case errors.As(err, &own):
		return c.afterNodeFailure(own)
	case regrouped:
		c.owned = c.owned && p.group != nil // a replay cannot rejoin
		return nil
	case errors.Is(err, client.ErrNotAuthorized):
		return c.afterDenial(err)
	case errors.Is(err, client.ErrFenced), errors.Is(err, client.ErrAbortable) && time.Since(c.began) >= p.limits.timeout:
		// The transaction has timed out, unless a replaced worker has fenced it.
		c.owned = false
		p.limits.timedOut(written)
		return c.backOff(err)
	case retriable(err):
		return c.backOff(err)
	}
	return err
}

// afterDenial handles an authorization error. It is fatal before the first commit. After that the
// pipeline retries, since an ACL may have been removed by mistake.
func (c *coordinator) afterDenial(err error) error {
	err = aclChecker{c.p.job}.explainDenial(c.ctx, err, c.p.member != nil && c.p.writer != nil)
	if c.p.Commits.Load() == 0 {
		return err
	}
	return c.backOff(err)
}

// fencedError returns the error of a worker that another process has replaced.
func (c *coordinator) fencedError(err error) error {
	return fmt.Errorf("another process runs worker %s of pipeline %s now, so this one has ended; give each process its own worker name: %w", c.p.options.Worker, c.p.plan.Graph.Name, err)
}

// afterNodeFailure switches the failed node to row-by-row mode for the retry.
func (c *coordinator) afterNodeFailure(f *nodeFailure) error {
	s := c.p.isolation[f.node]
	if s.rowByRow.Load() {
		return f // it fails without a row: in Open, Watermark or Timer
	}
	c.p.logger.Warn("operator failed; the epoch runs again row by row", "node", f.node.Name, "error", f.cause, "stack", string(f.stack))
	s.rowByRow.Store(true)
	return nil
}

// afterRejection remembers the rejected records, so that the retry can find their rows.
func (c *coordinator) afterRejection(rejected *client.RefusedRecords, err error) error {
	if !c.p.rejected.add(rejected) {
		return err // their writer is not a sink, or ignores the rejection
	}
	c.p.logger.Info("the log refused records; the epoch runs again to find their rows", "partition", rejected.Partition.String(), "records", len(rejected.Records), "error", rejected.Cause)
	return nil
}

func (c *coordinator) afterPoison(row *poisonRow) error {
	s := c.p.isolation[row.node]
	if row.at == "" || s.skip[row.at] != nil {
		return row
	}
	s.skip[row.at] = row.cause
	return nil
}

// memberLost ends a generation whose membership in the group is over.
type memberLost struct{ error }

func (m memberLost) Unwrap() error { return m.error }

// retriable reports whether a retry may succeed.
func retriable(err error) bool {
	if errors.Is(err, client.ErrRecordRefused) {
		return false // a retry would send the same record
	}
	return unreachable(err) || errors.Is(err, connectors.ErrTransient) || errors.Is(err, client.ErrRetriable) || errors.Is(err, client.ErrAborted) || errors.Is(err, client.ErrAbortable)
}

// unreachable reports whether err is a network failure, such as a refused connection.
func unreachable(err error) bool {
	// Not net.Error: every syscall.Errno implements it, including a full disk.
	return errors.As(err, new(*net.OpError)) || errors.As(err, new(*net.DNSError))
}

// retrying reports a failure and returns the time until the retry: 20 ms, doubling up to 10 s.
func (p *Pipeline) retrying(cause error, failures int) time.Duration {
	wait := min(10*time.Millisecond<<min(failures, 12), 10*time.Second)
	p.logger.Warn("the pipeline failed; retrying", "error", cause, "wait", wait)
	p.Life.Set(StatusRetrying, p.plan.Graph.Hide(cause.Error()))
	return wait
}

// backOff waits before a retry.
func (c *coordinator) backOff(cause error) error {
	t := time.NewTimer(c.p.retrying(cause, c.failures))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-c.stopping:
		return errStopped
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
}

// afterOutOfRange handles a reader whose offset is not in the log. A take-over explains a gap, skips
// it if it may, or finds that a successor has moved on.
func (c *coordinator) afterOutOfRange(lost *client.OffsetOutOfRangeError, err error) error {
	next := c.p.last.number.Load() + 1
	switch {
	case c.p.group == nil: // a replay
		return err
	case c.outOfRange != next:
		c.outOfRange, c.owned = next, false
		return nil
	case lost.Offset < lost.LogStart:
		return err
	}
	return fmt.Errorf("%w; the partition has lost records that were read: to continue at its end, run `millrace group seek %s --topic %s:%d --to end`, and then the pipeline with --moved-offsets accept",
		err, c.p.plan.Graph.Name, lost.Partition.Topic, lost.Partition.Partition)
}

// afterChangelogLoss writes the state again, unless a take-over must load it first.
func (c *coordinator) afterChangelogLoss(loss *changelogLoss) error {
	if !c.owned {
		return nil
	}
	if err := c.p.rewriteChangelog(c.ctx, loss); err != nil {
		c.owned = false
		return c.backOff(err)
	}
	return nil
}
