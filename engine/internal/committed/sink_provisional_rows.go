package committed

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/dsl"
)

// Before sinks had ledgers, an end-of-input flush wrote the hashes of its rows to the splits topic. The first epoch of
// this release turns these hashes into entries of the ledgers; see package ledger.

const provisionalKind = "provisional"

// provisionalRecord stores part of a sink's hashes. Only the newest epoch's parts are valid.
type provisionalRecord struct {
	Epoch uint64 `json:"epoch"`
	Rows  []byte `json:"rows,omitempty"` // hashes, 8 bytes each, little endian
}

// provisionalRows accumulates the provisionalRecords of one sink.
type provisionalRows struct {
	epoch uint64
	Known map[uint64]int
}

func (r *provisionalRows) add(rec provisionalRecord) {
	if rec.Epoch > r.epoch {
		r.epoch, r.Known = rec.Epoch, map[uint64]int{}
	}
	for rows := rec.Rows; rec.Epoch == r.epoch && len(rows) >= 8; rows = rows[8:] {
		r.Known[binary.LittleEndian.Uint64(rows)]++
	}
}

// loadLedgers loads whether the last end-of-input flush has left provisional rows in the sinks.
func (sr *SinkRecords) loadLedgers(log *Recorded) {
	sr.HasLedgers, sr.Provisional = log.Epoch.Ledgers, map[string]provisionalRows{}
	for sink, rows := range log.provisional {
		if len(rows.Known) > 0 {
			sr.HasLedgers, sr.Provisional[sink] = true, rows
		}
	}
	sr.ledgerShapes = map[string]uint64{}
	for _, n := range sr.plan.Graph.Nodes {
		if n.Kind == dsl.Sink && n.Table == nil && (sr.HasLedgers || sr.plan.FillsLedgers()) {
			sr.ledgerShapes[sr.names.Of(n)] = cmp.Or(log.Epoch.LedgerShapes[sr.names.Of(n)], shapeOf(n))
		}
	}
}

// LedgerSalt returns what a stream's ledger mixes into the hashes of rows, which cover only values. Equal values are another
// result under other column names or on another grid of windows. The salt is 0 for the first shape that was recorded, so the
// ledgers of earlier releases stay valid.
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

// RetireProvisional overwrites the provisional records with empty records, and reports whether there were any.
func (sr *SinkRecords) RetireProvisional(w Writer) (bool, error) {
	for sink := range sr.Provisional {
		if err := writeTo(w, splitsPartition(sr.plan), provisionalKind+"/"+sink+"/0", provisionalRecord{Epoch: sr.number.Load() + 1}); err != nil {
			return false, err
		}
	}
	return len(sr.Provisional) > 0, nil
}
