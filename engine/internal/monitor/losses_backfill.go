package monitor

import (
	"time"

	"github.com/millrace/millrace/dsl"
)

// backfillSuffix ends the kind of a loss that a backfill has had.
const backfillSuffix = "_in_replay"

// NewBackfill returns the progress of a backfill of g, which computes state for this shard. Call its EndBackfill
// when it has read all.
func (p *Progress) NewBackfill(g *dsl.Graph) *Progress {
	r := NewProgress(g, p.logger)
	r.backfillOf, r.watchdogs = p, p.watchdogs
	return r
}

// EndBackfill adds what a backfill has lost to the losses of its shard, and names it. The kinds are kept apart, since
// the first reading may have lost the same rows. Failed rows are left to the backfill's owner.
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
		key.kind += backfillSuffix
		booked := to.addLoss(Lost{Node: key.node, Kind: key.kind, Rows: e.Rows, Text: "when input was read again, " + e.Text}, time.Now())
		booked.Serious = e.Serious
		to.logLossOnce(lossWarning{lossKey: key}, booked.Loss)
	}
}
