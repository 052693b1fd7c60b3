package dataflow

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/wait"
)

// wholeEpochs finds the epochs after which the sinks of a changefeed have all results of some transactions,
// and none of a later one.
//
// To commit only such epochs would need memory for the largest transaction. So any epoch commits, and
// deliveries end at those that are whole:
//
//  1. The changefeed is not partial.
//  2. Its last rows have passed all operators. In one shard they have if none has steps left. Among several, each
//     keyed operator on their way takes an epoch without steps, of which shard 0 hears in the next.
//  3. After any other epoch the changefeed rests as soon as it is not partial. A busy one might otherwise
//     never have a whole epoch.
type wholeEpochs struct {
	sinks       []*dsl.Node
	operators   []*dsl.Node // the keyed ones between the changefeed and those
	depth       int         // the most of them on one path, and the epochs for which its lookups keep rows
	distributed bool

	wanted  atomic.Bool // see rule 3
	reached wait.Signal // wanted was cleared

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
			depths[n] += 1 + b.ownTableEpochs(n)
			w.operators, w.depth = append(w.operators, n), max(w.depth, depths[n])
		}
	}
	return w
}

// report takes how the changefeed stands at a barrier. It reads on before the coordinator has judged the epoch,
// so it must know at once if that cannot be whole.
func (w *wholeEpochs) report(partial, changed bool) {
	w.partial, w.changed = partial, w.changed || changed
	if len(w.sinks) > 0 && (partial || changed && w.distributed) {
		w.wanted.Store(true)
	}
}

// decideWhole reports whether the open epoch is whole.
func (w *wholeEpochs) decideWhole(acks *Acks, link *Link) bool {
	switch {
	case !w.distributed || w.depth == 0:
		if !slices.ContainsFunc(w.operators, func(n *dsl.Node) bool { return acks.Unfinished[n] }) {
			w.left = 0
		} else if w.changed {
			w.left = 1
		}
	case w.changed:
		w.left = w.depth + 1 // the first epoch of which it hears is this one, in which no operator has the rows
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

// AwaitsWhole reports whether further epochs lead to a whole one, even without input. The splits must have
// answered the last barrier.
func (ex *Execution) AwaitsWhole() bool {
	return slices.ContainsFunc(ex.wholes, func(w *wholeEpochs) bool { return !w.partial && (w.changed || w.left > 0) })
}
