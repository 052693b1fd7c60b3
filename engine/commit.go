package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/internal/offsetmeta"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
)

// needsCommit reports whether the epoch changed anything, or the offsets need a refresh.
func (p *Pipeline) needsCommit(acks *barrierAcks) bool {
	if acks.changed || p.last.renamed || p.uncommitted.Load() > 0 || len(p.last.topicSplits) > 0 && time.Since(p.last.refreshed) >= refreshEvery {
		return true
	}
	for _, s := range acks.splits {
		at := p.last.positions[s.key]
		if s.rows > 0 || string(at.position) != string(s.position) || s.watermark > at.watermarkOrMin() {
			return true
		}
	}
	return false
}

// commit prepares staged sinks, writes positions and handles, adds the offsets, and commits the
// transaction. This order ensures that everything is durable before it becomes visible.
func (p *Pipeline) commit(ctx context.Context, e *epoch, acks *barrierAcks) error {
	began := time.Now()
	p.refresh = began.Sub(p.last.refreshed) >= refreshEvery
	o := &outcome{epoch: e.number, positions: maps.Clone(p.last.positions), handles: maps.Clone(p.last.handles), staged: map[string][]byte{}}
	o.mark, o.epochBegan, o.commitBegan = offsetmeta.Mark(e.number, p.attempt), e.began, began
	offsets, err := p.record(ctx, o, acks)
	if err != nil {
		return err
	}
	if err := p.writer.Flush(ctx); err != nil {
		return fmt.Errorf("commit epoch %d: %w", e.number, err)
	}
	o.changelog = p.extendChangelog(began)
	o.mark = offsetmeta.WithEnds(o.mark, o.changelog.writtenSince(p.last.changelog))
	// The splits topic's offset is unused. Commit its end so that tools show no lag.
	home := offsets[splitsPartition(p.plan)]
	home.Offset, home.Metadata = p.writer.end(splitsPartition(p.plan)), o.mark
	offsets[splitsPartition(p.plan)] = home
	if err := p.writer.commit(ctx, p.member.meta(), offsets); err != nil {
		var doubt inDoubtError
		if errors.As(err, &doubt) {
			p.last.inDoubt = o
		}
		return fmt.Errorf("commit epoch %d: %w", e.number, err)
	}
	p.last.unannounced = true
	p.limits.committed(p.uncommitted.Load(), time.Since(began))
	if p.refresh && len(acks.splits) > 0 {
		p.last.refreshed = began
	}
	if err := p.apply(ctx, o); err != nil {
		return err
	}
	took := time.Since(began)
	p.times.add(took)
	p.CommitMedian.Store(int64(p.times.median()))
	return nil
}

// record writes the epoch's records and returns its offsets.
func (p *Pipeline) record(ctx context.Context, o *outcome, acks *barrierAcks) (map[client.TopicPartition]client.Committed, error) {
	if p.options.AtLeastOnce {
		// Without a transaction a position could be in the log before its rows are.
		if err := p.writer.Flush(ctx); err != nil {
			return nil, err
		}
	}
	offsets := map[client.TopicPartition]client.Committed{
		splitsPartition(p.plan): {LeaderEpoch: -1, Metadata: o.mark},
	}
	for n, s := range p.sinks {
		handle, err := s.prepare(ctx, o.epoch)
		if err != nil {
			return nil, err
		}
		if handle == nil {
			continue
		}
		o.handles[n.Name], o.staged[n.Name] = handle, handle
		if err := p.write(sinkRecordKey(p.last.stableName(n)), sinkRecord{o.epoch, handle}); err != nil {
			return nil, err
		}
	}
	for _, s := range acks.splits {
		if err := p.recordSplit(o, s, offsets); err != nil {
			return nil, err
		}
	}
	last, err := p.last.record(o, acks)
	if err != nil {
		return nil, err
	}
	return offsets, p.write(epochKey, last)
}

// apply makes a committed outcome the pipeline's state, and staged rows visible.
func (p *Pipeline) apply(ctx context.Context, o *outcome) error {
	p.last.advance(o)
	p.uncommitted.Store(0)
	p.ShowResults()
	p.Commits.Add(1)
	p.RowsIn.Add(o.rows)
	p.ledgers.committed()
	err := p.commitSinks(ctx, o.staged)
	p.Life.Committed(o.epochBegan, o.commitBegan)
	p.spans.EndEpoch(spans.Epoch{Number: o.epoch, Rows: o.rows, Began: o.epochBegan, CommitBegan: o.commitBegan})
	return err
}

// resolveEpoch determines the outcome of a failed generation's open epoch and resets state and
// sinks to the last commit. It returns false if a new takeover is needed.
func (p *Pipeline) resolveEpoch(ctx context.Context) (bool, error) {
	o := p.last.inDoubt
	p.last.inDoubt = nil
	if p.last.unannounced {
		// The epoch committed, but a later step, such as a sink's commit, failed.
		p.finalizeStates()
		p.last.unannounced = false
	}
	mark, err := p.endTransaction(ctx, o != nil)
	switch {
	case err != nil:
		p.logger.Debug("could not end the transaction; taking over again", "error", err)
		return false, nil
	case o != nil && mark == o.mark:
		p.finalizeStates()
		return true, p.apply(ctx, o)
	case mark != p.last.mark:
		return false, nil // another worker has committed, so the state in memory is outdated
	}
	p.uncommitted.Store(0)
	for _, st := range p.backend.states {
		st.abort()
	}
	return true, p.recoverSinks(ctx)
}

func (p *Pipeline) recoverSinks(ctx context.Context) error {
	for n, s := range p.sinks {
		if err := s.recover(ctx, p.last.handles[n.Name]); err != nil {
			return err
		}
	}
	return nil
}

// extendChangelog returns the extent of the open epoch, whose records must be flushed.
func (p *Pipeline) extendChangelog(now time.Time) changelogExtent {
	x := p.last.changelog
	x.Ends, x.at = slices.Clone(x.Ends), now
	tp := client.TopicPartition{Topic: p.plan.ChangelogTopic()}
	for i := range x.Ends {
		tp.Partition = int32(i)
		x.Ends[i] = max(x.Ends[i], p.writer.end(tp))
	}
	return x
}

// commitSinks makes a committed epoch's rows visible in all sinks. Only an after-commit sink has
// its rows now, so the pipeline waits while it fails transiently, until ctx ends.
func (p *Pipeline) commitSinks(ctx context.Context, handles map[string][]byte) error {
	var errs []error // one failing sink must not keep the others from delivering
	pending := slices.Collect(maps.Values(p.sinks))
	for failures := 1; ; failures++ {
		var transient error
		pending = slices.DeleteFunc(pending, func(s *sharedSink) bool {
			err := s.commit(ctx, handles[s.node.Name])
			if s.after != nil && retriable(err) {
				transient = errors.Join(transient, err)
				return false
			}
			errs = append(errs, err)
			return true
		})
		if len(pending) == 0 {
			return errors.Join(errs...)
		}
		if wait.For(ctx, p.retrying(transient, failures)) != nil {
			return errors.Join(append(errs, fmt.Errorf("the rows of the last epoch were not delivered: %w", transient))...)
		}
	}
}

// rewriteChangelog writes all state to the changelog again, in an epoch of its own.
func (p *Pipeline) rewriteChangelog(ctx context.Context, loss *changelogLoss) error {
	p.logger.Warn(loss.Error()+"; writing this worker's state to it again", "topic", p.plan.ChangelogTopic())
	out := &epochWriter{ctx: ctx, w: p.writer, bytes: &p.uncommitted, wakeup: p.wakeup, rejected: p.rejected}
	for n, k := range p.backend.states {
		for _, t := range k.tasks {
			if err := t.View(p.last.stableName(n)).Entries(changelogFor(p.plan, out)); err != nil {
				return fmt.Errorf("operator %s: write changelog: %w", n.Name, err)
			}
		}
	}
	p.last.acceptChangelog(loss)
	err := p.commit(ctx, newEpoch(p.last.number.Load()+1), newBarrierAcks(0))
	p.last.unannounced, p.last.inDoubt = false, nil // no task took part
	return err
}
