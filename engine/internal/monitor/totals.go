package monitor

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Totals counts the rows of a pipeline's committed epochs, over all its runs and workers. Each epoch stores the totals
// in its own record, so they commit with the rows that they count. They never fall: a row that a rewind has read again
// counts again. Only the entry of a Loss goes, with that loss. A Totals is replaced, never changed, and is nil if nothing
// is known.
//
// The keys are a stored format. Use the methods to read them:
//
//	(empty)     the pipeline
//	NODE        a node; a sink's is sink.NAME
//	NODE>PORT   a port, unless it is the node's only one
//	NODE:CAUSE  the rows that have failed for one cause, at a node of the file or in its parts
//	!KIND!NODE  the late or failed rows of a Loss
type Totals map[string]Count

// Count is one entry of a Totals.
type Count struct {
	In     int64 `json:"in,omitzero"`
	Out    int64 `json:"out,omitzero"`
	Late   int64 `json:"late,omitzero"`
	Failed int64 `json:"failed,omitzero"`
	// FirstMs is the Unix time at which a pipeline's counting began, and LastMs that of the latest row of a cause or a Loss.
	FirstMs int64 `json:"first_ms,omitzero"`
	LastMs  int64 `json:"last_ms,omitzero"`
	// Only the entry of a Loss has these: its Rows, its Oldest in Unix microseconds, and its FirstEpoch.
	Lost       int64  `json:"lost,omitzero"`
	OldestUs   int64  `json:"oldest_us,omitzero"`
	FirstEpoch uint64 `json:"first_epoch,omitzero"`
}

// Pipeline returns the rows that the sources have read, the sinks have got, and any node has refused. A late row
// counts once, however many operators refuse it.
func (t Totals) Pipeline() Count {
	c := t[""]
	for _, node := range t {
		c.Late = max(c.Late, node.Late) // a record can become several rows
	}
	return c
}

// Node returns the rows of a node.
func (t Totals) Node(kind dsl.Kind, name string) Count { return t[nodeKey(kind, name)] }

// Edge returns the rows that a port has sent.
func (t Totals) Edge(e dsl.Edge) int64 { return t[portKey(e)].Out }

func nodeKey(kind dsl.Kind, name string) string {
	if kind == dsl.Sink {
		return "sink." + name
	}
	return name
}

func portKey(e dsl.Edge) string {
	switch {
	case e.From == nil:
		return ">" + plan.ErrorsPort
	case e.Port == plan.MainPort && len(e.From.Ports) == 0:
		return e.From.Name
	}
	return e.From.Name + ">" + e.Port
}

// SumTotals returns the sum of two totals. If either is nil, it returns the other.
func SumTotals(a, b Totals) Totals {
	if a == nil {
		return b
	} else if b == nil {
		return a
	}
	sum := maps.Clone(a)
	for key, c := range b {
		sum.add(key, c)
	}
	sum.limitCauses()
	return sum
}

func (t Totals) add(key string, o Count) {
	c := t[key]
	if o.Lost > 0 {
		t[key] = addLost(c, o)
		return
	}
	first := min(cmp.Or(c.FirstMs, o.FirstMs), cmp.Or(o.FirstMs, c.FirstMs))
	t[key] = Count{In: c.In + o.In, Out: c.Out + o.Out, Late: c.Late + o.Late, Failed: c.Failed + o.Failed, FirstMs: first, LastMs: max(c.LastMs, o.LastMs)}
}

// TotalsFor returns the totals with which an edited pipeline continues. A renamed node keeps its entries, and a removed
// one loses them. A loss stays under its name until it expires, as in the status topic.
func TotalsFor(g *dsl.Graph, t Totals) Totals {
	if t == nil {
		return nil
	}
	heirs := map[string]string{"": ""}
	for _, n := range g.Nodes {
		if n.Was != "" {
			heirs[nodeKey(n.Kind, n.Was)] = nodeKey(n.Kind, n.Name)
		}
	}
	for _, n := range g.Nodes {
		heirs[nodeKey(n.Kind, n.Name)] = nodeKey(n.Kind, n.Name)
	}
	kept := Totals{}
	for key, c := range t {
		end := strings.IndexAny(key+">", ">:!")
		if heir, ok := heirs[key[:end]]; ok && !c.expired(time.Now().UnixMilli()) {
			kept.add(heir+key[end:], c)
		}
	}
	return kept
}

// ShowTotals sets Stats.Totals.
func (p *Progress) ShowTotals(t Totals) { p.totals.Store(&t) }
