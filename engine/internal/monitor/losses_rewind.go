package monitor

import (
	"maps"
	"strconv"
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

// AddAfter adds a node that receives again all rows of the epochs after a rewind point.
func (r Recount) AddAfter(n *dsl.Node, epoch uint64) {
	r[n.Kind] = append(r[n.Kind], n.Name+"#"+strconv.FormatUint(epoch, 10))
}

// Apply returns a new list with the losses that remain after the rewind.
func (r Recount) Apply(losses []Loss) []Loss {
	remaining := []Loss{}
	for _, l := range losses {
		if !r.ends(&l) {
			remaining = append(remaining, l)
		}
	}
	return remaining
}

// ends reports whether the rewind ends a loss. If it may end only a part, it sets l.Reread. Input that never reached a
// source stays lost.
func (r Recount) ends(l *Loss) bool {
	ofRowsRead := l.NodeKind == dsl.Operator || l.Kind == LossLate || l.Kind == LossLateKept || l.Kind == LossLateRead || l.Kind == LossFailed ||
		l.Kind == LossBackfill || strings.HasSuffix(l.Kind, backfillSuffix)
	if !ofRowsRead {
		return false
	}
	for _, entry := range r[l.NodeKind] {
		if entry == l.Node {
			return true
		}
		if text, found := strings.CutPrefix(entry, l.Node+"#"); found {
			if point, err := strconv.ParseUint(text, 10, 64); err == nil && l.FirstEpoch > point {
				return true
			}
		}
		if text, found := strings.CutPrefix(entry, l.Node+"@"); found {
			from, err := time.Parse(time.RFC3339Nano, text)
			if err == nil && !l.Oldest.Before(from) {
				return true
			}
			l.Reread = l.Reread || !l.Last.Before(from)
		}
	}
	return false
}

// EndLosses forgets the losses that a rewind has ended. If they happen again, they are logged again.
func (w *worker) EndLosses(r Recount) {
	b := &w.losses
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.entries, func(_ lossKey, e *lossEntry) bool { return r.ends(&e.Loss) })
	maps.DeleteFunc(b.logged, func(name lossWarning, _ bool) bool { return b.entries[name.lossKey] == nil })
	b.revision++
}
