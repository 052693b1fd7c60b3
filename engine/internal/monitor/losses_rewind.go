package monitor

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
)

// Recount names the nodes that get all their rows again after a rewind. What those have lost so far is either made
// good, or lost and counted again.
type Recount map[dsl.Kind][]string

// AddFrom adds a node that gets only the rows from an event time on again.
func (r Recount) AddFrom(n *dsl.Node, from time.Time) {
	r[n.Kind] = append(r[n.Kind], n.Name+"@"+from.Format(time.RFC3339Nano))
}

// Ends reports whether a loss is over. Input that has never reached a source stays lost.
func (r Recount) Ends(l Loss) bool {
	ofRowsRead := l.NodeKind == dsl.Operator || l.Kind == LossLate || l.Kind == LossLateKept || l.Kind == LossFailed ||
		l.Kind == LossBackfill || strings.HasSuffix(l.Kind, backfillSuffix)
	return ofRowsRead && slices.ContainsFunc(r[l.NodeKind], func(entry string) bool {
		name, text, partly := strings.Cut(entry, "@")
		from, err := time.Parse(time.RFC3339Nano, text)
		return name == l.Node && (!partly || err == nil && !l.Oldest.Before(from))
	})
}

// EndLosses forgets the losses that a rewind has ended. If they happen again, they are named again.
func (w *worker) EndLosses(r Recount) {
	b := &w.losses
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.entries, func(_ lossKey, e *lossEntry) bool { return r.Ends(e.Loss) })
	maps.DeleteFunc(b.logged, func(name lossWarning, _ bool) bool { return b.entries[name.lossKey] == nil })
	b.revision++
}
