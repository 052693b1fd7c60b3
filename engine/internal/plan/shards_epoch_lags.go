package plan

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
)

// Lags tells how many epochs the parts of a distributed pipeline run behind its first sources. A row takes one
// epoch for each hop. So the state of every part, each taken that many epochs later, has no row between shards.
type Lags struct {
	Heads map[*dsl.Node]int // of the sources and keyed operators
	// Sinks lacks a sink whose rows come from heads with different lags.
	Sinks map[*dsl.Node]int
	Most  int
}

// Lags returns nil if rows can reach an operator on paths of different lengths.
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

// placeHead gives a lag to a head and to all that hops connect with it. It reports whether every hop then adds one.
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
