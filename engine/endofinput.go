package engine

// When bounded input ends, open windows must be emitted although no watermark closes them. But
// the files may grow, and the next run must continue as if this one had never stopped. Committing
// a MaxTime watermark would make all future rows late. So a run ends in two epochs:
//
//  1. The last regular epoch commits positions, state and watermarks as usual.
//  2. The closing epoch sends MaxTime through the graph and commits the output, but no operator
//     state. Its rows are provisional: the next run resumes the open windows and emits them again.
//
// Only the sinks are then ahead of the state, and each has a ledger of the difference, which the
// closing does commit (see package ledger).

// closingEpoch runs the closing epoch.
func (c *coordinator) closingEpoch(g *generation) error {
	p := c.p
	e := newEpoch(p.last.number.Load() + 1)
	e.closing, p.tentative = true, true
	p.ledgers.beginClosing()
	written := p.RowsOut()
	acks, err := g.barrier(e)
	if err != nil {
		return err
	}
	p.advanceReleased(acks, false)
	changed, err := p.ledgers.endEpoch(e)
	if err != nil {
		return err
	}
	if changed || p.RowsOut() > written {
		if err := p.commit(c.ctx, e, acks); err != nil {
			return err
		}
		c.failures = 0
	}
	p.epochSucceeded(g, acks)
	p.last.unannounced = false
	close(e.decided)
	p.Ended.Store(true)
	return nil
}

// finalizeStates commits the operators' changes of an epoch, or rolls them back if it is tentative.
func (p *Pipeline) finalizeStates() {
	for _, f := range p.plan.Stages {
		if st := p.backend.states[f.Head]; p.tentative {
			st.abort()
		} else {
			st.commit()
		}
	}
}
