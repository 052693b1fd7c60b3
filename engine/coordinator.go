package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// coordinator is the goroutine of Run. It takes over, starts generations and ends epochs.
type coordinator struct {
	p        *Pipeline
	ctx      context.Context
	stopping <-chan struct{}
	owned    bool      // the group's generation is ours and positions are loaded
	failures int       // generations that ended without a commit in between
	began    time.Time // start of the open epoch

	outOfRange uint64 // the last epoch in which an offset was not in the log
}

// loop runs generations until the pipeline ends, is stopped, or fails permanently.
func (c *coordinator) loop() error {
	for {
		if !c.owned {
			if err := c.takeOver(); err != nil {
				return err
			}
		}
		err := c.generation()
		if err == nil {
			return nil
		}
		if err := c.afterFailure(err); err != nil {
			return err
		}
	}
}

func (c *coordinator) takeOver() error {
	for {
		ctx, cancel := c.untilStopped()
		err := c.p.takeOver(ctx)
		cancel()
		if err == nil {
			c.owned = true
			return nil
		}
		if c.stopped() {
			return errStopped
		}
		if errors.Is(err, kerr.FencedInstanceID) {
			return c.fencedError(err)
		}
		if errors.Is(err, client.ErrNotAuthorized) {
			c.failures++
			if err := c.afterDenial(err); err != nil {
				return err
			}
			continue
		}
		if !retriable(err) && !lostGroup(err) && !errors.Is(err, client.ErrFenced) && !c.replacedMeanwhile() {
			return fmt.Errorf("take over: %w", err)
		}
		c.failures++
		if err := c.backOff(err); err != nil {
			return err
		}
	}
}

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

// untilStopped returns a context that is canceled when the run is asked to stop.
func (c *coordinator) untilStopped() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(c.ctx)
	go func() {
		select {
		case <-c.stopping:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

func (c *coordinator) stopped() bool {
	select {
	case <-c.stopping:
		return true
	default:
		return c.ctx.Err() != nil
	}
}

// generation runs epochs until the end or the first failure.
func (c *coordinator) generation() error {
	p := c.p
	if err := c.refreshSinks(); errors.Is(err, errStopped) {
		return nil
	} else if err != nil {
		return err
	}
	splits, err := p.discover(c.ctx)
	if err != nil {
		return err
	}
	p.trackPositions(splits)
	looked := time.Now()
	g, err := p.buildGeneration(c.ctx, splits)
	if err != nil {
		return err
	}
	g.run()
	for {
		done, err := c.nextEpoch(g)
		if err != nil {
			defer c.traceFailure(g, err)
			return errors.Join(err, g.stop())
		}
		if done {
			defer p.measureState(g) // once the last epoch's changes are final
			return g.stop()
		}
		if time.Since(looked) < p.plan.DiscoverEvery() {
			continue
		}
		looked = time.Now()
		if err := p.watchChangelog(c.ctx); err != nil {
			return errors.Join(err, g.stop())
		}
		switch now, err := p.discover(c.ctx); {
		case errors.Is(err, client.ErrTopicRecreated):
			return errors.Join(err, g.stop())
		case err != nil: // not fatal: the readers report a lasting problem
			p.logger.Warn("could not look for new splits; trying again later", "error", err, "wait", p.plan.DiscoverEvery())
		case !sameSplits(splits, now):
			return errors.Join(errSplitsChanged, g.stop())
		}
	}
}

// traceFailure ends the spans of a stopped generation's open epoch with an error.
func (c *coordinator) traceFailure(g *generation, err error) {
	for _, s := range g.splits {
		s.chain.spans.Barrier()
	}
	for _, t := range g.tasks {
		t.chain.spans.Barrier()
	}
	if row, ok := errors.AsType[*RowFailure](err); ok {
		err = fmt.Errorf("a row failed at %s", row.Node) // the cause can quote the record
	}
	p := c.p
	p.spans.EndEpoch(spans.Epoch{Number: p.last.number.Load() + 1, Began: c.began, Failure: p.plan.Graph.Hide(err.Error())})
}

// errSplitsChanged ends a generation when, for example, a topic gains partitions.
var errSplitsChanged = errors.New("a source has new splits")

func sameSplits(a, b map[*dsl.Node][]connectors.Split) bool {
	return maps.EqualFunc(a, b, func(x, y []connectors.Split) bool { return slices.Equal(x, y) })
}

// nextEpoch runs and commits one epoch, and reports whether it was the last.
func (c *coordinator) nextEpoch(g *generation) (done bool, err error) {
	c.began = time.Now()
	if err := c.awaitEpochEnd(g); err != nil {
		return false, err
	}
	p := c.p
	stopping, ended := c.stopped(), g.ended()
	e := newEpoch(p.last.number.Load() + 1)
	e.began, e.stopping = c.began, stopping
	acks, err := g.barrier(e)
	if err != nil {
		return false, err
	}
	p.advanceReleased(acks, ended || stopping || time.Since(p.releasedAdvanced) >= advanceReleasedEvery)
	if err := c.commitIfNeeded(e, acks); err != nil {
		return false, err
	}
	p.epochSucceeded(g, acks)
	p.backend.checkpointDue.Store(p.backend.wantsCheckpoint())
	if err := p.ledgers.checkpoint(c.ctx, e); err != nil {
		return false, err
	}
	p.last.unannounced = false
	close(e.decided)
	if ended && !stopping {
		return true, c.closingEpoch(g)
	}
	return stopping, nil
}

// commitIfNeeded commits the epoch unless it is empty. It does not notify the tasks.
func (c *coordinator) commitIfNeeded(e *epoch, acks *barrierAcks) error {
	c.p.publishWatermark(acks)
	corrected, err := c.p.ledgers.endEpoch(e)
	if err != nil || !corrected && !c.p.needsCommit(acks) {
		return err
	}
	if err := c.p.commit(c.ctx, e, acks); err != nil {
		return err
	}
	c.failures = 0
	c.p.endIsolation()
	return nil
}

// awaitEpochEnd waits until the open epoch should close.
func (c *coordinator) awaitEpochEnd(g *generation) error {
	p := c.p
	full := time.NewTimer(p.options.Epoch)
	defer full.Stop()
	quick := time.NewTimer(max(epochMin, epochMinCommits*p.times.median()))
	defer quick.Stop()
	early := false // the minimum epoch duration has passed
	for {
		switch {
		case c.stopped() || g.ended():
			return nil
		case p.uncommitted.Load() >= p.limits.bytes:
			return nil
		case early && g.drained() && g.hasRows():
			return nil
		}
		select {
		case <-full.C:
			return nil
		case <-quick.C:
			early = true
		case <-p.wakeup:
		case <-g.failed:
			return g.cause
		case <-p.member.lost:
			return memberLost{p.member.err}
		}
	}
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

// lostGroup reports whether the worker must rejoin the group.
func lostGroup(err error) bool {
	return errors.Is(err, client.ErrGeneration) || errors.Is(err, client.ErrRebalance) || errors.Is(err, client.ErrSessionExpired)
}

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

// discover lists the splits of all sources. It returns ErrTopicRecreated if a topic ID changed.
func (p *Pipeline) discover(ctx context.Context) (map[*dsl.Node][]connectors.Split, error) {
	splits := map[*dsl.Node][]connectors.Split{}
	for n, src := range p.sources {
		if r, ok := src.(connectors.Resumer); ok {
			r.Resume(p.last.positionsOf(n.Name))
		}
		found, err := src.Splits(ctx)
		if err != nil {
			return nil, fmt.Errorf("source %s: list splits: %w", n.Name, err)
		}
		splits[n] = found
		for _, s := range found {
			if topic := connectors.LogTopic(n.Source); topic != "" {
				if err := p.last.checkTopicID(topic, connectors.LogTopicID(s)); err != nil {
					return nil, err
				}
				p.last.topicSplits[splitKey{n.Name, s.ID}] = client.TopicPartition{Topic: topic, Partition: s.Partition}
			}
		}
	}
	return splits, nil
}

// publishWatermark updates the watermark that Stats reports.
func (p *Pipeline) publishWatermark(acks *barrierAcks) {
	least := columnar.MaxTime
	for _, s := range acks.splits {
		if !s.ended && !s.released && s.task.table == nil {
			least = min(least, s.watermark)
		}
	}
	if len(acks.splits) > 0 {
		p.Watermark.Store(least)
	}
}

// endIsolation ends the row-by-row mode of nodes once the epoch has committed.
func (p *Pipeline) endIsolation() {
	for _, s := range p.isolation {
		s.rowByRow.Store(false)
		clear(s.skip) // those rows are committed, and the tasks are paused
	}
	p.rejected.clear()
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

// startOf returns the position at which to open a split, or nil for the source's configured
// start. That applies only to new pipelines: a partition added later is read from offset 0.
func (p *Pipeline) startOf(ctx context.Context, source *dsl.Node, key splitKey) ([]byte, error) {
	at := p.last.positions[key]
	tp, isTopic := p.last.topicSplits[key]
	if at.known || at.position != nil || !isTopic || !p.last.hasRead(source) {
		return at.position, nil
	}
	starts, err := p.client.ListOffsets(ctx, client.Earliest, tp)
	if err == nil && starts[tp] > 0 {
		err = &client.OffsetOutOfRangeError{Partition: tp, LogStart: starts[tp], End: -1}
	}
	return topicPosition(0), err
}

// trackPositions gives the lag meters the committed positions before any split is read.
func (p *Pipeline) trackPositions(splits map[*dsl.Node][]connectors.Split) {
	p.Track(func(n *dsl.Node) map[connectors.Split]lag.Progress {
		at := map[connectors.Split]lag.Progress{}
		for _, s := range splits[n] {
			at[s] = lag.Progress{Position: p.last.positions[splitKey{n.Name, s.ID}].position}
		}
		return at
	})
}
