package committed

import (
	"cmp"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/dsl"
)

// loadLedgers loads whether the last end-of-input flush has left provisional rows in the sinks.
func (sr *SinkRecords) loadLedgers(log *Recorded) {
	sr.HasLedgers = log.Epoch.Ledgers
	sr.ledgerShapes = map[string]uint64{}
	for _, n := range sr.plan.Graph.Nodes {
		if n.Kind == dsl.Sink && n.Table == nil && sr.HasLedgers {
			sr.ledgerShapes[sr.names.Of(n)] = cmp.Or(log.Epoch.LedgerShapes[sr.names.Of(n)], shapeOf(n))
		}
	}
}

// LedgerSalt returns what a stream's ledger mixes into the hashes of rows, which cover only values. Equal values are another
// result under other column names or on another grid of windows. The salt is 0 for the first shape that was recorded.
func (sr *SinkRecords) LedgerSalt(sink *dsl.Node) uint64 {
	return sr.ledgerShapes[sr.names.Of(sink)] ^ shapeOf(sink)
}

// shapeOf returns a hash of a sink's column names, and of the grids of its windows.
func shapeOf(sink *dsl.Node) uint64 {
	var grids []string
	for _, w := range sink.Dating.Windows {
		grids = append(grids, w.Op.Timing.Grid)
	}
	return xxh3.HashString(fmt.Sprintf("%q %q", sink.Schema.Names(), grids))
}
