package dataflow

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// waitedRows restores the positions of rows that fail in an operator.Callbacks after they have waited in its state, so
// that their dead letters can be reprocessed. That works by the time of arrival: by its own time such a row would be late.
type waitedRows struct {
	node   *dsl.Node
	topics map[string]string // by source
}

func newWaitedRows(p *plan.Plan, t *task) waitedRows {
	if _, is := t.op.(operator.Callbacks); !is {
		return waitedRows{}
	}
	w := waitedRows{t.node, map[string]string{}}
	for _, f := range p.Sources {
		passesOther := slices.ContainsFunc(f.Keyed, func(n *dsl.Node) bool { return n != t.node && plan.DownstreamOf(p.Graph, n)[t.node] })
		if topics := p.SourceTopics(f.Head); byArrival(f.Head) && !passesOther && !topics.IsSeveral() { // a row's origin does not name its topic
			w.topics[f.Head.Name] = string(topics)
		}
	}
	return w
}

// place returns b with positions that name the split of one row, if it can.
func (w waitedRows) place(node *dsl.Node, b *columnar.Batch, row int32) *columnar.Batch {
	if node != w.node || b.Pos == nil || b.Pos.From == nil {
		return b
	}
	from := b.Pos.From[row]
	topic := w.topics[from.Source()]
	if topic == "" {
		return b
	}
	placed := *b
	placed.Pos = &columnar.Positions{Source: from.Source(), Split: fmt.Sprintf("%s/%d", topic, from.Partition()), Partition: from.Partition(), Offset: b.Pos.Offset}
	return &placed
}
