package monitor

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/wait"
)

// worker is what the shards of one process share.
//
// Each shard counts on its own, since it reports to the other workers and can move to one of them.
// A shard's Progress stays when the shard leaves, so a worker's counters never fall.
type worker struct {
	watchdogs *watchdogSet // shared with the worker's backfills

	Monitor *Monitor
	Changed wait.Signal // the status of a shard has changed
	// WatermarkStatusChanges counts how often the WatermarkStatus of any shard has changed.
	WatermarkStatusChanges atomic.Int64
	// Suspended, if set before the first Snapshot, supplies Stats.Suspended.
	Suspended func() []SuspendedTable

	graph      *dsl.Graph
	logger     *slog.Logger
	losses     lossBook
	throttle   throttleRecord
	backfillOf *Progress // the shard that this backfill serves; nil unless this is a backfill, whose losses are logged at its end

	mu     sync.Mutex
	shards map[int]*Progress      // at most one per state partition
	warned map[sourceWarning]bool // already logged
}

// Shard returns the progress of shard k, and creates it if necessary. A shard other than 0 begins as StatusStandby.
func (w *worker) Shard(k int) *Progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shards[k] == nil {
		w.shards[k] = w.newShard(StatusStandby)
	}
	return w.shards[k]
}

// Retire records that a shard has left this worker. Only the shard's counters remain, and they continue if the shard
// returns.
func (w *worker) Retire(k int) {
	p := w.Shard(k)
	p.DiscardResults()
	for n := range p.meters {
		p.Life.setOutage(outageKey{node: n, meter: true}, "")
	}
	if !Final(w.Status()) {
		p.StandBy()
	}
}

func (w *worker) all() map[int]*Progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.shards)
}

// Snapshot returns the current counters of all the worker's shards, except Epoch.
func (w *worker) Snapshot() Stats { return w.sum().Stats }

func (w *worker) sum() shardStats {
	shards := w.all()
	sum := shards[0].measure() // first, since shard 0 has the worker's final status
	if w.Suspended != nil && sum.Status != StatusStandby {
		sum.Suspended = w.Suspended()
	}
	for _, k := range slices.Sorted(maps.Keys(shards))[1:] {
		sum.add(shards[k].measure())
	}
	losses, _ := w.listLosses(true)
	sum.Losses = ShownLosses(losses)
	return sum
}

// Snapshots returns the counters that Snapshot adds up, by shard. A shard that has left has StatusStandby.
func (w *worker) Snapshots() map[int]Stats {
	parts := map[int]Stats{}
	for k, p := range w.all() {
		part := p.measure()
		if part.Status == StatusStandby {
			part.clearCurrentValues()
		}
		parts[k] = part.Stats
	}
	return parts
}
