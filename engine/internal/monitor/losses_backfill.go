package monitor

import (
	"time"

	"github.com/millrace/millrace/dsl"
)

// backfillSuffix is appended to the kind of a loss that happened during a backfill.
const backfillSuffix = "_in_replay"

// NewBackfill returns the progress of a backfill that runs the graph g to recompute state for this shard. Call
// EndBackfill on the result when the backfill has read all its input.
func (p *Progress) NewBackfill(g *dsl.Graph) *Progress {
	r := NewProgress(g, p.logger)
	r.backfillOf, r.watchdogs = p, p.watchdogs
	return r
}

// EndBackfill adds a backfill's losses to the losses of its shard, and logs them. They get kinds of their own, since the
// first pass over the input may have lost the same rows. The code that runs the backfill accounts for failed rows
// itself.
func (p *Progress) EndBackfill() {
	p.losses.mu.Lock()
	defer p.losses.mu.Unlock()
	to := p.backfillOf
	to.losses.mu.Lock()
	defer to.losses.mu.Unlock()
	for key, e := range p.losses.entries {
		if key.kind == LossFailed || key.kind == LossLateKept {
			continue
		}
		if key.kind == LossLateRead {
			to.addLoss(Lost{Node: key.node, Kind: key.kind, Oldest: e.Oldest, Sinks: e.Sinks}, time.Now())
			continue
		}
		key.kind += backfillSuffix
		booked := to.addLoss(Lost{Node: key.node, Kind: key.kind, Rows: e.Rows, Sinks: e.Sinks, Text: "when input was read again, " + e.Text}, time.Now())
		booked.Serious = e.Serious
		to.logLossOnce(lossWarning{lossKey: key}, booked.Loss)
	}
}
