package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/vfs"
)

// newReplay returns a shard that runs g under the names of s, with state in memory. It discards what
// it writes to the log. The caller must give it sources, and close its state.
func (s *shard) newReplay(g *dsl.Graph, sinks sharedSinks) *shard {
	o := s.shardOptions
	o.plan, o.progress, o.spans, o.fs, o.stateDir = plan.New(g), monitor.NewProgress(g, o.logger), nil, vfs.Memory(), "/replay"
	r := newShard(o)
	r.txn.log, r.member, r.owned, r.last.names, r.sinks = &replayLog{}, s.member, true, s.last.names, sinks
	return r
}

// replay reads the splits to their ends, without a closing epoch. It retries after failures that need no
// take-over. prepare is called before each generation runs.
func (s *shard) replay(ctx context.Context, splits listedSplits, prepare func(*generation)) error {
	s.stop = ctx.Done()
	for {
		err := s.replayOnce(ctx, splits, prepare)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if failed := s.afterFailure(ctx, err); failed != nil || !s.owned {
			return cmp.Or(failed, err)
		}
	}
}

func (s *shard) replayOnce(ctx context.Context, splits listedSplits, prepare func(*generation)) (err error) {
	if _, err := s.discover(ctx); err != nil {
		return err
	}
	g, err := s.build(ctx, splits)
	if err != nil {
		return err
	}
	prepare(g)
	g.run()
	defer func() { err = errors.Join(err, g.stop()) }()
	for ended := false; !ended; {
		if err := s.awaitEpochEnd(ctx, g); err != nil {
			return err
		}
		if s.stopped(ctx) {
			return errStopped
		}
		ended = g.ended()
		e := s.nextEpoch()
		acks, err := g.barrier(e)
		if err == nil {
			err = s.commitIfNeeded(ctx, acks)
		}
		if err != nil {
			return err
		}
		s.announce(e)
	}
	return nil
}
