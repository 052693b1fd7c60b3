package engine

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// Bounded input ends, and the windows that it leaves open have to come out although no
// watermark closes them. Tomorrow the same files may have grown, and the pipeline is to go
// on as if it had never stopped. (The simple way, a watermark of the end of time, closes
// every window there will ever be: all that is read later is late.) So a run ends in two
// epochs:
//
//  1. The last ordinary one commits positions, state and watermarks as they are.
//  2. The closing one sends the end of time through the graph and commits what comes
//     out, but no change of state. Its rows are provisional: the next run goes on with
//     the open windows, yields them again, and leaves out the rows that are there
//     already (see provisional).
//
// While other splits are still being read, one that has ended holds its windows open at
// its own watermark if it had new rows: when the run is over it may go on from there. It
// lets go if state gets large, if the pipeline has sources that never end, and if it has
// not grown since the last run. From then on it is committed with the watermark that the
// others have reached, for up to there windows are closed.
//
// Tables of windows' results are the exception: what the closing epoch changes in them
// cannot be told from what it leaves, so it closes the windows for good.

// provisionalMax is how many entries of state a closing epoch leaves as they are. With
// more it closes their windows for good, and their rows need not be remembered.
const provisionalMax = 1 << 18

// crowded says that ended splits should let go of their windows.
func (b *stateBackend) underMemoryPressure() bool {
	for _, k := range b.states {
		if used, limit := k.store.MemoryBytes(); used > limit/4 {
			return true
		}
	}
	return false
}

// relieve tells splits that have ended to let go. Of splits whose rows meet, one always
// holds on: the end of time is the closing epoch's.
func (p *Pipeline) releaseEndedSplits(g *generation, acks *barrierAcks) {
	crowded := p.backend.underMemoryPressure()
	holders := map[*dsl.Node]*splitReport{} // in each group, who holds on for sure
	better := func(s, than *splitReport) bool {
		switch {
		case than == nil:
			return true
		case s.ended != than.ended:
			return than.ended
		case s.grown != than.grown:
			return s.grown
		}
		return s.watermark > than.watermark
	}
	for i := range acks.splits {
		s := &acks.splits[i]
		s.grown = s.rows > 0 || p.grown[s.key]
		if s.task.table != nil {
			continue // it has let go from the beginning
		}
		if group := g.groups[s.task.node]; !s.released && better(s, holders[group]) {
			holders[group] = s
		}
	}
	for i := range acks.splits {
		s := &acks.splits[i]
		if s.ended && holders[g.groups[s.task.node]] != s && (crowded || !s.grown) {
			s.task.releasable.Store(true)
		}
	}
}

// settleEvery is how often the watermarks of splits that have let go are committed. There
// may be thousands, each a record.
const advanceReleasedEvery = 10 * time.Second

// settleWatermarks gives splits that have let go the watermark up to which windows are
// closed if that is due: before the run ends, and now and then in case that it crashes.
func (p *Pipeline) advanceReleased(g *generation, acks *barrierAcks, due bool) {
	if due {
		p.releasedAdvanced = time.Now()
	}
	least := map[*dsl.Node]int64{}
	for _, s := range acks.splits {
		group := g.groups[s.task.node]
		if to, ok := least[group]; !s.released && s.task.table == nil && (!ok || s.watermark < to) {
			least[group] = s.watermark
		}
	}
	for i := range acks.splits {
		s := &acks.splits[i]
		if !s.released {
			continue
		}
		s.watermark = max(s.watermark, p.last.positions[s.key].watermarkOrMin())
		if !due {
			continue
		}
		to, held := least[g.groups[s.task.node]]
		if !held {
			to = columnar.MinTime
			for node, closed := range acks.closed {
				if g.groups[node] == g.groups[s.task.node] {
					to = max(to, closed)
				}
			}
		}
		s.watermark = max(s.watermark, to)
	}
}

// finish is the closing epoch; last is the barrier of the one before.
func (c *coordinator) closingEpoch(g *generation, last *barrierAcks) error {
	p := c.p
	e := newEpoch(p.last.number.Load() + 1)
	e.closing, e.tentative = true, last.entries <= p.provisionalMax && !p.plan.closedTables
	p.tentative = e.tentative
	for _, v := range p.provisional {
		v.collect(e.tentative)
	}
	acks, err := g.barrier(e)
	if err != nil {
		return err
	}
	fresh := p.uncommitted.Load() > 0
	for _, v := range p.provisional {
		fresh = fresh || v.fresh > 0
	}
	p.advanceReleased(g, acks, !e.tentative)
	if fresh || !e.tentative && p.needsCommit(acks) {
		if err := p.recordProvisional(e.number); err != nil {
			return err
		}
		if err := p.commit(c.ctx, e, acks); err != nil {
			return err
		}
		c.failures = 0
	}
	p.last.unannounced = false
	close(e.decided)
	p.ended.Store(true)
	return nil
}

// endStates makes an epoch's changes of state final; a tentative epoch's are taken back.
func (p *Pipeline) finalizeStates() {
	for _, st := range p.backend.states {
		if p.tentative {
			st.abort()
		} else {
			st.commit()
		}
	}
}
