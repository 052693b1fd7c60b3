package monitor

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
)

// Recount names, by kind, the nodes that receive all their rows again after a rewind. The rows that these nodes have
// lost so far are then either processed, or lost and counted again, so the earlier losses no longer apply.
type Recount map[dsl.Kind][]string

// AddFrom adds a node that receives again only the rows with an event time at or after from.
func (r Recount) AddFrom(n *dsl.Node, from time.Time) {
	r[n.Kind] = append(r[n.Kind], n.Name+"@"+from.Format(time.RFC3339Nano))
}

// Ends reports whether the rewind ends a loss. Input that never reached a source stays lost.
func (r Recount) Ends(l Loss) bool {
	ofRowsRead := l.NodeKind == dsl.Operator || l.Kind == LossLate || l.Kind == LossLateKept || l.Kind == LossLateRead || l.Kind == LossFailed ||
		l.Kind == LossBackfill || strings.HasSuffix(l.Kind, backfillSuffix)
	return ofRowsRead && slices.ContainsFunc(r[l.NodeKind], func(entry string) bool {
		name, text, partly := strings.Cut(entry, "@")
		from, err := time.Parse(time.RFC3339Nano, text)
		return name == l.Node && (!partly || err == nil && !l.Oldest.Before(from))
	})
}

// EndLosses forgets the losses that a rewind has ended. If they happen again, they are logged again.
func (w *worker) EndLosses(r Recount) {
	b := &w.losses
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.entries, func(_ lossKey, e *lossEntry) bool { return r.Ends(e.Loss) })
	maps.DeleteFunc(b.logged, func(name lossWarning, _ bool) bool { return b.entries[name.lossKey] == nil })
	b.revision++
}
