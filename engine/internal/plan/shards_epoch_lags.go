package plan

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
)

// Lags holds how many epochs each part of a distributed pipeline runs behind its first sources. A row takes one epoch
// for each hop. So if the state of each part is taken that many epochs later, the states form a consistent cut, with no
// row between shards.
type Lags struct {
	Heads map[*dsl.Node]int // the lag of each source and keyed operator, in epochs
	// Sinks holds the lag of each sink. It omits a sink whose rows come from heads with different lags.
	Sinks map[*dsl.Node]int
	Most  int
}

// Lags returns the lag of each part, or nil if rows can reach an operator on paths with different numbers of hops.
func (p *Plan) Lags() *Lags {
	hops := slices.DeleteFunc(p.Graph.Hops(), func(h dsl.Hop) bool { return h.To.Kind == dsl.Sink })
	l := &Lags{Heads: map[*dsl.Node]int{}, Sinks: map[*dsl.Node]int{}}
	for _, f := range slices.Concat(p.Sources, p.Stages) {
		if _, placed := l.Heads[f.Head]; placed {
			continue
		}
		connected := map[*dsl.Node]int{}
		if !placeHead(hops, connected, f.Head, 0) {
			return nil
		}
		least := slices.Min(slices.Collect(maps.Values(connected)))
		for n, lag := range connected {
			l.Heads[n] = lag - least
			l.Most = max(l.Most, lag-least)
		}
	}
	mixed := map[*dsl.Node]bool{}
	for head, lag := range l.Heads {
		for _, n := range p.Graph.Fragment(head) {
			if other, reached := l.Sinks[n]; reached && other != lag {
				mixed[n] = true
			} else if n.Kind == dsl.Sink {
				l.Sinks[n] = lag
			}
		}
	}
	maps.DeleteFunc(l.Sinks, func(n *dsl.Node, _ int) bool { return mixed[n] })
	return l
}

// placeHead gives a lag to the head of a fragment, and to all heads that hops connect with it. It reports whether every
// hop then adds exactly one epoch.
func placeHead(hops []dsl.Hop, lags map[*dsl.Node]int, head *dsl.Node, lag int) bool {
	if was, placed := lags[head]; placed {
		return was == lag
	}
	lags[head] = lag
	for _, h := range hops {
		if h.From == head && !placeHead(hops, lags, h.To, lag+1) || h.To == head && !placeHead(hops, lags, h.From, lag-1) {
			return false
		}
	}
	return true
}
