package monitor

import (
	"maps"
	"time"

	"github.com/millrace/millrace/dsl"
)

// The number of late or failed rows that a node has lost commits with those rows, in the Totals. The status topic has
// the rest of the Loss, such as its text. Its Rows there are only those that no Totals count.

// LossesKept is how long a loss is shown after it last happened.
const LossesKept = 7 * 24 * time.Hour

func lossTotalKey(nodeKind dsl.Kind, node, kind string) string {
	return "!" + kind + "!" + nodeKey(nodeKind, node)
}

// OpenLosses returns the late and failed rows that the open epoch has lost, which the caller must add to that epoch's
// totals. Leave out an end-of-input flush, whose losses are provisional.
func (p *Progress) OpenLosses(epoch uint64) Totals {
	p.lost.mu.Lock()
	defer p.lost.mu.Unlock()
	open, now := Totals{}, time.Now().UnixMilli()
	for i, l := range p.lost.open {
		if l.Kind == LossLate || l.Kind == LossFailed {
			p.lost.open[i].inTotals = true
			open.add(lossTotalKey(l.Node.Kind, l.Node.Name, l.Kind), Count{Lost: l.Rows, LastMs: now, OldestUs: l.Oldest.UnixMicro(), FirstEpoch: epoch})
		}
	}
	return open
}

// addLost returns the sum of two entries of a loss. An entry that had expired before the other's last row is left out.
func addLost(a, b Count) Count {
	if a.LastMs > b.LastMs {
		a, b = b, a
	}
	if a.Lost == 0 || a.expired(b.LastMs) {
		return b
	}
	return Count{Lost: a.Lost + b.Lost, LastMs: b.LastMs, OldestUs: min(a.OldestUs, b.OldestUs), FirstEpoch: min(a.FirstEpoch, b.FirstEpoch)}
}

func (c Count) expired(nowMs int64) bool {
	return c.Lost > 0 && nowMs-c.LastMs > LossesKept.Milliseconds()
}

// CountLosses adds the rows that the totals count to the losses of the status topic, in place.
func CountLosses(losses []Loss, t Totals) {
	for i, l := range losses {
		if l.InTotals && t == nil { // the reader may not see them, so the number is unknown
			losses[i].Rows = 0
		} else if l.InTotals {
			losses[i].Rows += t[lossTotalKey(l.NodeKind, l.Node, l.Kind)].Lost
		}
	}
}

// ApplyToTotals returns the totals without the losses that the rewind ends.
func (r Recount) ApplyToTotals(g *dsl.Graph, t Totals) Totals {
	t = maps.Clone(t)
	for _, n := range g.Nodes {
		for _, kind := range []string{LossLate, LossFailed} {
			key := lossTotalKey(n.Kind, n.Name, kind)
			if r.ends(&Loss{Node: n.Name, NodeKind: n.Kind, Kind: kind, Oldest: time.UnixMicro(t[key].OldestUs), FirstEpoch: t[key].FirstEpoch}) {
				delete(t, key)
			}
		}
	}
	return t
}
