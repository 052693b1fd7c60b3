package engine

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/log/client"
)

// watchChangelog returns a *changelogLoss if the changelog's oldest records were deleted while the
// pipeline runs, when its state is still in memory. A failed look-up is left to the next call.
func (p *Pipeline) watchChangelog(ctx context.Context) error {
	if len(p.plan.Stages) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	all := changelogPartitions(p.plan)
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
