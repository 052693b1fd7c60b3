package pipelines

import (
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// reading is the engine's counters at one moment.
type reading struct {
	engine.Stats
	at time.Time
}

// trail is the recent readings of some counters.
type trail struct {
	recent  []*reading // oldest first
	history []pipeview.Point
}

// add adds a reading, and a point with the rates over up to span readings.
func (t *trail) add(now *reading, span int) {
	if len(t.recent) > 0 {
		t.history = last(append(t.history, interval{last(t.recent, span)[0], now}.point()), historyPoints)
	}
	t.recent = last(append(t.recent, now), rateReadings)
}

// past returns the reading with which rates begin, and a copy of the history.
func (t *trail) past() (*reading, []pipeview.Point) {
	return t.recent[0], append([]pipeview.Point{}, t.history...)
}

// interval turns two readings into rates.
type interval struct{ from, to *reading }

func (v interval) rate(rows int64) float64 {
	return ratio(float64(rows), v.to.at.Sub(v.from.at).Seconds())
}

func (v interval) point() pipeview.Point {
	p := pipeview.Point{Time: pipeview.Time(v.to.at), In: v.rate(pipeview.RowsRead(v.to.Stats) - pipeview.RowsRead(v.from.Stats)), Out: v.rate(v.to.RowsOut - v.from.RowsOut)}
	if v.to.Lag.Known {
		p.LagRows = new(v.to.Lag.Rows)
	}
	return p
}

func (v interval) nodes(g *dsl.Graph, t engine.Totals) []pipeview.Node {
	all := make([]pipeview.Node, len(g.Nodes))
	for i, n := range g.Nodes {
		was, now := v.from.Nodes[i], v.to.Nodes[i]
		busy, waiting := max(0, now.Busy-was.Busy), max(0, now.Backpressured-was.Backpressured)
		total := (busy + waiting + max(0, now.Idle-was.Idle)).Seconds()
		node := pipeview.NodeOf(now, t, n.Kind == dsl.Operator && n.Op.Key != nil)
		node.RateIn, node.RateOut = v.rate(now.In-was.In), v.rate(now.Out-was.Out)
		node.Busy = ratio(busy.Seconds(), total)
		node.Waiting = ratio(waiting.Seconds(), total)
		node.LastError = g.Hide(now.LastError)
		if node.State != nil {
			node.MissRate = v.rate(now.StateMisses - was.StateMisses)
		}
		if n.Name == n.PartOf {
			node.RowsIn, node.RateIn = v.into(g, t, n)
		}
		all[i] = node
	}
	return boxes(g, all)
}

// into returns the rows that the inputs of a query have given it, and their rate.
func (v interval) into(g *dsl.Graph, t engine.Totals, query *dsl.Node) (rows int64, rate float64) {
	for _, e := range v.edges(slices.DeleteFunc(edgesOf(g), func(e edge) bool { return e.To != boxID(query) }), t) {
		rows, rate = rows+e.Rows, rate+e.Rate
	}
	return rows, rate
}

func (v interval) edges(edges []edge, t engine.Totals) []pipeview.Edge {
	byPort := map[dsl.Edge]pipeview.Edge{}
	for i, now := range v.to.Edges {
		byPort[now.Edge] = pipeview.Edge{Rows: t.Edge(now.Edge), Rate: v.rate(now.Rows - v.from.Edges[i].Rows)}
	}
	all := make([]pipeview.Edge, len(edges))
	for i, e := range edges {
		all[i] = byPort[e.port]
		all[i].ID = e.ID
		for _, port := range e.more {
			all[i].Rows, all[i].Rate = all[i].Rows+byPort[port].Rows, all[i].Rate+byPort[port].Rate
		}
	}
	return all
}

// ratio returns a/b to three decimals, or 0 unless both are positive.
func ratio(a, b float64) float64 {
	if a <= 0 || b <= 0 {
		return 0
	}
	return math.Round(a/b*1000) / 1000
}
