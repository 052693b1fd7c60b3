package engine

// When bounded input ends, open windows must be emitted although no watermark closes them. But
// the files may grow, and the next run must continue as if this one had never stopped. Committing
// a MaxTime watermark would make all future rows late. So a run ends in two epochs:
//
//  1. The last regular epoch commits positions, state and watermarks as usual.
//  2. The closing epoch sends MaxTime through the graph and commits the output, but no state. Its
//     rows are provisional: the next run resumes the open windows, emits them again, and
//     suppresses unchanged rows (see provisional).
//
// Tables of window results are the exception. Provisional changes to them cannot be told from
// final ones, so the closing epoch closes their windows permanently.

// provisionalMax is the most state entries that a closing epoch preserves. Above it, windows
// close permanently and their rows need not be remembered.
const provisionalMax = 1 << 18

// closingEpoch runs the closing epoch. last holds the reports of the previous one.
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
	p.epochSucceeded(g, acks)
	p.last.unannounced = false
	close(e.decided)
	p.ended.Store(true)
	return nil
}

// finalizeStates commits an epoch's state changes, or rolls them back if it is tentative.
func (p *Pipeline) finalizeStates() {
	for _, st := range p.backend.states {
		if p.tentative {
			st.abort()
		} else {
			st.commit()
		}
	}
}
