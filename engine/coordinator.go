package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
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
