package isr

import (
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/tier"
)

// tieredReplica is what a localReplica of a tiered topic has in addition.
type tieredReplica struct {
	tier       *meta.TierState // nil unless the topic is tiered
	chain      *tier.Chain     // the last that a reader has followed
	uploader   *uploader
	restarting *replication.Action // it waits for the leader's producers
}

// yieldToTier restarts the log of a new leader, if it lacks records of the tier.
func (r *localReplica) yieldToTier(p *meta.Partition) {
	if r.leader != nil && r.leaderEpoch() == p.LeaderEpoch || !tier.MustRestart(r.tier, p.UncleanEpoch, r.log) {
		return
	}
	r.c.Logf("node %d restarts partition %d at the end of the tier, %d", r.b.ID, r.index, r.tier.End)
	r.resign(p)
	r.log.restart(r.tier.End, replication.Horizon{})
	if last := r.c.folders[r.index][r.tier.Last]; last != nil && r.tier.Start < r.tier.End && r.c.store.Up() {
		r.log.producers = last.producers
		return
	}
	for id := range producers { // nothing is promised for the batches in flight
		r.c.oracle.partitions[r.index].clients[id].reset()
	}
}

// restartWithProducers restarts a follower's log once the leader has sent the state for it.
func (r *localReplica) restartWithProducers(do *replication.Action) {
	from, life, epoch := r.upstream, r.b.Life(), r.b.image.Partition(r.ref().Topic, r.index).LeaderEpoch
	r.restarting = do
	r.c.send(r.b.Node, from.Node, func() {
		leader := from.replicas[r.index]
		if leader.leader == nil || leader.leaderEpoch() != epoch {
			return
		}
		inherited := leader.log.producersBelow(do.RestartAt)
		r.c.send(from.Node, r.b.Node, func() {
			if r.restarting == do && r.b.Life() == life {
				r.c.Logf("node %d restarts partition %d at %d", r.b.ID, r.index, do.RestartAt)
				r.log.restart(do.RestartAt, do.Horizon)
				r.log.producers = inherited
				r.restarting = nil
				r.written()
			}
		})
	})
	r.b.After(requestTimeout, func() {
		if r.restarting == do {
			r.restarting = nil
			r.follower.RestartFailed(r.log.high)
			r.leave()
			r.pause()
		}
	})
}

// consume fetches from an offset below stable with read_committed, and has the answer checked.
func (r *localReplica) consume(offset, stable int64) {
	switch tier.Locate(r.tier, r.log.start, offset) {
	case tier.Deleted:
		r.c.Fail("node %d takes offset %d of partition %d to be out of range", r.b.ID, offset, r.index)
	case tier.Local:
		_, aborted := r.log.replay(r.log.end)
		r.c.oracle.consumed(r.index, offset, stable, r.log.records, aborted)
	case tier.Tiered:
		f := r.c.folders[r.index]
		if r.chain == nil || offset >= r.chain.State.End {
			r.chain = tier.NewChain(r.tier, f.list())
		}
		if link := r.chain.From(offset)[0]; link.Missing || f[link.ID] == nil {
			r.c.Fail("node %d finds no object for offset %d of partition %d", r.b.ID, offset, r.index)
		} else {
			r.c.oracle.consumed(r.index, offset, min(link.To, stable), f[link.ID].records, f[link.ID].aborted)
		}
	}
}
