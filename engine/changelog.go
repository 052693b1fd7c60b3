package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/offsetmeta"
	"github.com/millrace/millrace/log/client"
)

// A restore from a changelog that has lost records would succeed, with wrong state. Compaction
// moves neither end of a partition, so every epoch records both, and a take-over compares them.

// changelogExtent is the part of the changelog that holds the state of an epoch.
type changelogExtent struct {
	// Starts are the log start offsets, by partition, when all state was last written; nil means 0.
	Starts []int64 `json:"starts,omitempty"`
	// Ends are the end offsets. An epoch record has those of the epoch before, since it is written
	// before its own are known; those are in its mark.
	Ends []int64 `json:"ends,omitempty"`
	// Renewed is the last epoch that replaced lost records. Older checkpoints may not match them.
	Renewed uint64 `json:"renewed,omitempty"`

	at time.Time // when no later epoch had committed yet
}

func (x *changelogExtent) start(partition int) int64 {
	if partition >= len(x.Starts) {
		return 0
	}
	return x.Starts[partition]
}

// writtenSince returns the ends of the partitions that have grown. They leave out the commit marker,
// which a reader of the group's offsets may not find yet.
func (x *changelogExtent) writtenSince(before changelogExtent) map[int]int64 {
	ends := map[int]int64{}
	for i, end := range x.Ends {
		if end > before.Ends[i] {
			ends[i] = end - 1
		}
	}
	return ends
}

// changelogExtent returns the extent of the last epoch, from its record and its mark.
func (s *survey) changelogExtent(mark string) changelogExtent {
	x := s.log.epoch.Changelog
	if epoch, _, _ := offsetmeta.Parse(mark); epoch != s.log.epoch.Epoch {
		return x
	}
	x.Ends = slices.Clone(x.Ends)
	for i, end := range offsetmeta.Ends(mark) {
		if i < len(x.Ends) {
			x.Ends[i] = max(x.Ends[i], end)
		}
	}
	return x
}

// changelogOffsets looks up an offset in each partition of the changelog.
func (j *job) changelogOffsets(ctx context.Context, at client.OffsetSpec) ([]int64, error) {
	found, err := j.client.ListOffsets(ctx, at, j.plan.changelogPartitions()...)
	offsets := make([]int64, j.settings.StatePartitions)
	for tp, offset := range found {
		offsets[tp.Partition] = offset
	}
	return offsets, err
}

// extendChangelog returns the extent of the open epoch, whose records must be flushed.
func (p *Pipeline) extendChangelog(now time.Time) changelogExtent {
	x := p.last.changelog
	x.Ends, x.at = slices.Clone(x.Ends), now
	tp := client.TopicPartition{Topic: p.plan.changelogTopic()}
	for i := range x.Ends {
		tp.Partition = int32(i)
		x.Ends[i] = max(x.Ends[i], p.writer.end(tp))
	}
	return x
}

// changelogLoss describes the records that the changelog has lost since the last epoch.
type changelogLoss struct {
	lost   []string // the missing ranges; empty if there are none
	starts []int64  // the present log start offsets
	// needs is the offset that each partition's checkpoint must have reached to hold all that is lost.
	needs []int64
	// covered is set if this worker's checkpoints do, so that it can write the state again.
	covered bool
}

func (l *changelogLoss) Error() string {
	return "the changelog has lost records (" + firstOf(l.lost) + ")"
}

// findChangelogLoss compares the changelog's partitions with the extent that an epoch had.
func (j *job) findChangelogLoss(ctx context.Context, had changelogExtent, all []client.TopicPartition, starts map[client.TopicPartition]int64) (changelogLoss, error) {
	var loss changelogLoss
	ends, err := j.client.ListOffsets(ctx, client.HighWatermark, all...)
	if err != nil {
		return loss, err
	}
	for i, tp := range all {
		var need int64
		if starts[tp] > had.start(i) {
			need, loss.lost = starts[tp], append(loss.lost, offsetRange(tp, had.start(i), starts[tp]))
		}
		if i < len(had.Ends) && ends[tp] < had.Ends[i] {
			need, loss.lost = math.MaxInt64, append(loss.lost, offsetRange(tp, ends[tp], had.Ends[i]))
		}
		loss.starts, loss.needs = append(loss.starts, starts[tp]), append(loss.needs, need)
	}
	return loss, nil
}

// offsetRange describes the offsets [from, until) of a partition.
func offsetRange(tp client.TopicPartition, from, until int64) string {
	return fmt.Sprintf("offsets %d to %d of %s", from, until-1, tp)
}

// watchChangelog returns a *changelogLoss if the changelog's oldest records were deleted while the
// pipeline runs, when its state is still in memory. A failed look-up is left to the next call.
func (p *Pipeline) watchChangelog(ctx context.Context) error {
	if len(p.plan.stages) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	all := p.plan.changelogPartitions()
	starts, err := p.client.ListOffsets(ctx, client.Earliest, all...)
	if err != nil {
		return nil
	}
	loss, err := p.findChangelogLoss(ctx, changelogExtent{Starts: p.last.changelog.Starts}, all, starts)
	if err != nil || len(loss.lost) == 0 {
		return nil
	}
	return &loss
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

// planChangelogLoss marks the state of every operator of the last epoch as unreadable: nothing tells
// whose records are gone.
func (p *statePlanner) planChangelogLoss(all []OperatorState) []OperatorState {
	if len(p.changelog.lost) == 0 || p.changelog.covered {
		return all
	}
	had := p.log.epoch.Names.owners(dsl.Operator)
	for _, f := range p.plan.stages {
		as := p.last.stableName(f.head)
		if p.log.epoch.Names != nil && had[as] == "" {
			continue
		}
		i := slices.IndexFunc(all, func(s OperatorState) bool { return s.as == as })
		if i < 0 {
			i, all = len(all), append(all, OperatorState{Operator: f.head.Name, as: as})
		}
		all[i].unreadable, all[i].mixed = f.head, nil
		all[i].Reason = p.changelog.Error()
		if p.last.hasLedgers { // they were in the changelog too
			all[i].Reason += ", so results that were provisional at the end of the last run may be written again"
		}
	}
	return all
}

// remedy returns the way to keep unreadable state as it is.
func (l *changelogLoss) remedy() string {
	if len(l.lost) == 0 || l.covered {
		return "go back to the previous version of the file"
	}
	return "start a worker whose state directory has a checkpoint from after the lost records"
}

// checkpointsCover reports whether the checkpoints hold all that the changelog has lost.
func (p *Pipeline) checkpointsCover(ctx context.Context, s *survey) (bool, error) {
	b := p.backend
	b.keepsLedgers = b.keepsLedgers || p.last.hasLedgers
	if err := errors.Join(p.openStores(ctx), b.readRetention(ctx)); err != nil {
		return false, err
	}
	covered := true
	for _, k := range b.states {
		k.release()
		if err := b.makeTasks(k); err != nil {
			return false, err
		}
		for part, need := range s.changelog.needs {
			pos, ok := k.tasks[k.owner[part]].Position(int32(part))
			covered = covered && (need == 0 || ok && pos.Offset >= need && b.usable(pos, s.log.epoch.Changelog, s.log.epoch.Epoch))
		}
		k.release()
	}
	return covered, nil
}

// acceptChangelog makes the next epoch record the changelog as it is now.
func (c *committedEpoch) acceptChangelog(loss *changelogLoss) {
	c.changelog.Starts, c.changelog.Renewed, c.renamed = loss.starts, c.number.Load()+1, true
}

// rewriteChangelog writes all state to the changelog again, in an epoch of its own.
func (p *Pipeline) rewriteChangelog(ctx context.Context, loss *changelogLoss) error {
	p.logger.Warn(loss.Error()+"; writing this worker's state to it again", "topic", p.plan.changelogTopic())
	out := &epochWriter{ctx: ctx, w: p.writer, bytes: &p.uncommitted, wakeup: p.wakeup, rejected: p.rejected}
	for n, k := range p.backend.states {
		for _, t := range k.tasks {
			if err := t.View(p.last.stableName(n)).Entries(p.plan.changelogFor(out)); err != nil {
				return fmt.Errorf("operator %s: write changelog: %w", n.Name, err)
			}
		}
	}
	p.last.acceptChangelog(loss)
	err := p.commit(ctx, newEpoch(p.last.number.Load()+1), newBarrierAcks(0))
	p.last.unannounced, p.last.inDoubt = false, nil // no task took part
	return err
}
