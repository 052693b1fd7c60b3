package monitor

import (
	"time"

	"github.com/millrace/millrace/dsl"
)

// inReplay ends the kind of a loss that a replay has had.
const inReplay = "_in_replay"

// NewReplay returns the progress of a replay of g, which computes state for this shard. Call its EndReplay
// when it has read all.
func (p *Progress) NewReplay(g *dsl.Graph) *Progress {
	r := NewProgress(g, p.logger)
	r.replayOf = p
	return r
}

// EndReplay adds what a replay has lost to the losses of its shard, and names it. The kinds are kept apart, since
// the first reading may have lost the same rows. Failed rows are left to the replay's owner.
func (p *Progress) EndReplay() {
	p.losses.mu.Lock()
	defer p.losses.mu.Unlock()
	to := p.replayOf
	to.losses.mu.Lock()
	defer to.losses.mu.Unlock()
	for key, e := range p.losses.entries {
		if key.kind == LossFailed || key.kind == LossLateKept {
			continue
		}
		key.kind += inReplay
		booked := to.book(Lost{Node: key.node, Kind: key.kind, Rows: e.Rows, Text: "when input was read again, " + e.Text}, time.Now())
		booked.Serious = e.Serious
		to.nameOnce(lossName{lossKey: key}, booked.Loss)
	}
}
