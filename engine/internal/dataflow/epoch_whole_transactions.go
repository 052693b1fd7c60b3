package dataflow

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/wait"
)

// wholeEpochs finds the whole epochs of a changefeed. After a whole epoch, the changefeed's sinks have all results of the
// database's transactions up to some point, and no result of a later transaction.
//
// To commit only whole epochs would need memory for the largest transaction. So any epoch commits, but a delivery to a sink's
// target ends only at a whole epoch. Rules 1 and 2 make an epoch whole:
//
//  1. The changefeed's position lies between transactions; it is not partial.
//  2. Its last rows have passed all operators. In one shard that holds if no operator has steps left, and no lookup holds them.
//     Among several shards, each keyed operator on the rows' way takes an epoch without steps, of which shard 0 learns in the
//     next epoch. The count begins again while a lookup holds rows for longer than usual.
//  3. After an epoch that is not whole, the changefeed stops reading at the next end of a transaction, until an epoch is whole.
//     A busy changefeed might otherwise never have a whole epoch.
type wholeEpochs struct {
	sinks       []*dsl.Node
	operators   []*dsl.Node // the keyed operators between the changefeed and sinks
	depth       int         // the most keyed operators on one path, plus the epochs for which its lookups keep rows
	distributed bool

	wanted  atomic.Bool // the changefeed must wait for a whole epoch; see rule 3
	reached wait.Signal // signals that wanted was cleared

	// The feedTask writes these before it answers a barrier, and the coordinator afterwards.
	partial, changed bool
	left             int // epochs until rule 2 holds
}

func newWholeEpochs(b *Builder, feed dsl.Changefeed) *wholeEpochs {
	g := b.env.Plan.Graph
	w := &wholeEpochs{sinks: feed.Sinks, distributed: b.link != nil, reached: wait.NewSignal(), partial: true}
	behind, depths := plan.DownstreamOf(g, feed.Members...), map[*dsl.Node]int{}
	for _, n := range plan.UpstreamOf(g, feed.Sinks) {
		for _, e := range slices.Concat(n.Inputs...) {
			depths[n] = max(depths[n], depths[e.From])
		}
		if behind[n] && plan.Keyed(n) {
			depths[n] += 1 + b.heldEpochs(n)
			w.operators, w.depth = append(w.operators, n), max(w.depth, depths[n])
		}
	}
	return w
}

// report records the changefeed's state at a barrier. The feedTask continues to read before the coordinator calls decideWhole,
// so report sets wanted immediately if the epoch cannot be whole.
func (w *wholeEpochs) report(partial, changed bool) {
	w.partial, w.changed = partial, w.changed || changed
	if len(w.sinks) > 0 && (partial || changed && w.distributed) {
		w.wanted.Store(true)
	}
}

// decideWhole reports whether the open epoch is whole, and if so lets the changefeed continue. The coordinator calls it once
// for each epoch.
func (w *wholeEpochs) decideWhole(acks *Acks, link *Link) bool {
	switch {
	case !w.distributed || w.depth == 0:
		if !acks.Overdue && !slices.ContainsFunc(w.operators, func(n *dsl.Node) bool { return acks.Unfinished[n] }) {
			w.left = 0
		} else if w.changed {
			w.left = 1
		}
	case w.changed:
		w.left = w.depth + 1 // one more, since the changefeed's rows reach the first keyed operator only in the next epoch
	case w.left > 0 && link.input.Any&exchange.Recounting != 0:
		w.left = w.depth
	case w.left > w.depth || w.left > 0 && link.input.Any&exchange.Unfinished == 0:
		w.left--
	}
	whole := !w.partial && w.left == 0
	w.changed = false
	if w.wanted.Swap(!whole) && whole {
		w.reached.Notify()
	}
	return whole
}

// WholeFor returns the sinks for which the open epoch is whole. It is called once, after EndBarrier.
func (ex *Execution) WholeFor(acks *Acks) (sinks []*dsl.Node) {
	for _, w := range ex.wholes {
		if w.decideWhole(acks, ex.Link) {
			sinks = append(sinks, w.sinks...)
		}
	}
	return sinks
}

// AwaitsWhole reports whether further epochs lead to a whole epoch, even without input. The splits must have answered the last
// barrier.
func (ex *Execution) AwaitsWhole() bool {
	return slices.ContainsFunc(ex.wholes, func(w *wholeEpochs) bool { return !w.partial && (w.changed || w.left > 0) })
}
