package engine

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// splitPeers holds the watermarks of splits that feed a common keyed operator. Only such splits
// wait for or follow one another in event time.
type splitPeers struct{ seen []*atomic.Int64 }

// least returns the lowest watermark of the splits that have one.
func (p *splitPeers) least() int64 {
	least := columnar.MaxTime
	for _, s := range p.seen {
		if w := s.Load(); w != columnar.MinTime {
			least = min(least, w)
		}
	}
	return least
}

// peerSources returns the sources whose watermarks the splits of a source follow. A table that
// joins read follows only the streams of those joins: any other source of its group can be quiet
// for months. Record times are not compared with event times.
func (p *plan) peerSources(source *dsl.Node, groups map[*dsl.Node]*dsl.Node) map[*dsl.Node]bool {
	peers := map[*dsl.Node]bool{}
	if !p.tables[source] {
		for _, f := range p.sources {
			n := f.head
			peers[n] = groups[n] == groups[source] && !p.tables[n] && n.RecordTimes == source.RecordTimes
		}
		return peers
	}
	feeds := map[*dsl.Node]bool{} // the node's rows reach such a join as a stream
	for _, n := range slices.Backward(p.graph.Nodes) {
		if !feeds[n] && !(n.ReadsChanges(source) && n.HasEventTime) {
			continue
		}
		peers[n] = n.Kind == dsl.Source
		for _, e := range slices.Concat(n.Inputs...) {
			if !isTable(e) && !p.tables[e.From] {
				feeds[e.From] = true
			}
		}
	}
	return peers
}

// groups maps each source and keyed operator to a representative of its connected component.
func (p *plan) groups() map[*dsl.Node]*dsl.Node {
	up := map[*dsl.Node]*dsl.Node{}
	root := func(n *dsl.Node) *dsl.Node {
		for up[n] != nil {
			n = up[n]
		}
		return n
	}
	for _, f := range slices.Concat(p.sources, p.stages) {
		for _, k := range f.keyed {
			if a, b := root(f.head), root(k); a != b {
				up[a] = b
			}
		}
	}
	groups := map[*dsl.Node]*dsl.Node{}
	for _, f := range slices.Concat(p.sources, p.stages) {
		groups[f.head] = root(f.head)
	}
	return groups
}
