// Package state holds the stores of a pipeline's keyed operators. It restores them from local checkpoints and the
// changelog topic, and writes checkpoints between epochs.
//
// A worker has one [Stores] (stores*.go), with a database for each operator. Each shard has a [Backend] (backend*.go),
// which holds some of the state partitions, restores them (restore*.go) and checkpoints them (checkpoint.go). A standby
// (standby*.go) applies the changelog to partitions that the worker may be assigned later.
//
// A hold is the exclusive right to use some state partitions. The tail is the part of the changelog after a checkpoint.
// A task is a statestore.Task: the state of one operator goroutine. A store is named by its operator's stable name,
// which survives a rename with `was`.
package state

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/statestore"
)

// Options configures a Backend.
type Options struct {
	FS          vfs.FS
	Dir         string
	Parallelism int // the number of tasks of a keyed operator that sets no parallelism
	AtLeastOnce bool
	Plan        *plan.Plan
	Log         *committed.Log
	Last        *committed.Epoch
	Logger      *slog.Logger
	Progress    *monitor.Progress
	// Stores are the worker's. If nil, the backend has its own in FS and Dir.
	Stores *Stores
	// Budget is the memory budget of the backend's own stores; default a new budget of options.state_memory.
	Budget *statestore.Budget
}

// Backend restores and checkpoints a shard's part of the state of a pipeline's keyed operators. It belongs
// to the shard's coordinator.
type Backend struct {
	Options
	// Partitions are the state partitions of the next Load, ascending; nil means all.
	Partitions []int32
	// Cluster and ChangelogID identify the changelog that the stores belong to.
	Cluster     string
	ChangelogID [16]byte

	private *Stores   // see Options.Stores
	only    *dsl.Node // if set, the only node with a store; see NewTemporary
	hold    *hold
	states  map[*dsl.Node]*keyedState // nil without a hold
	loaded  bool                      // states hold the last committed epoch
	parked  *parked                   // set only while hold is nil; see Park

	// Only the backend of a standby sets these. yield ends the standby when a shard needs its partitions.
	yield     func()
	ownBudget *statestore.Budget

	keepsLedgers bool          // see storeOwners
	Tombstones   time.Duration // the changelog's delete.retention.ms

	// What the recovery scan of the take-over has shown; see Resume.
	stored      map[string]bool
	scannedEnds []int64

	checkpointDue  atomic.Bool  // set by the coordinator, read by tasks
	checkpointLag  atomic.Int32 // set and read in the same way; how many times checkpointSlice is doubled
	lastCheckpoint time.Time
	lastPostponed  time.Time // see checkpointCanWait
	checkpointed   uint64    // the first epoch that the last checkpoint lacks; 0 if unknown

	damages damages
}

// keyedState is the state of one keyed operator in this shard: a store on disk,
// and a task per goroutine that owns part of the state partitions.
type keyedState struct {
	node  *dsl.Node
	name  string // the operator's stable name
	store *store
	tasks []*statestore.Task
	owner []int32 // the index in tasks for each state partition; -1 for the partitions of other shards
}

func (k *keyedState) release() {
	for _, t := range k.tasks {
		t.Release()
	}
	k.tasks = nil
}

// stores returns the stores that the backend uses.
func (b *Backend) stores() *Stores {
	if b.Stores == nil && b.private == nil {
		b.private = NewStores(StoresOptions{FS: b.FS, Dir: b.Dir, Plan: b.Plan, Logger: b.Logger, Budget: b.Budget})
	}
	return cmp.Or(b.Stores, b.private)
}

func (b *Backend) identity() statestore.Identity {
	return statestore.Identity{
		ClusterID: b.Cluster, Pipeline: b.Plan.Graph.Name,
		ChangelogTopicID: b.ChangelogID, Partitions: int32(b.Plan.Graph.Options.StatePartitions),
	}
}

// partitions returns the backend's state partitions.
func (b *Backend) partitions() []int32 {
	if b.Partitions != nil {
		return slices.Clone(b.Partitions)
	}
	all := make([]int32, b.Plan.Graph.Options.StatePartitions)
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

// openStores opens the stores that are not open yet, and returns them without tasks.
func (b *Backend) openStores() (map[*dsl.Node]*keyedState, error) {
	states := map[*dsl.Node]*keyedState{}
	for _, n := range b.storeOwners() {
		name := b.Last.Names.Of(n)
		st, err := b.stores().store(name, b.identity())
		if err != nil {
			return nil, fmt.Errorf("open state of operator %s: %w", n.Name, err)
		}
		states[n] = &keyedState{node: n, name: name, store: st}
	}
	return states, nil
}

// acquire drops the state in memory, and waits until the backend holds its partitions.
func (b *Backend) acquire(ctx context.Context) (err error) {
	b.Release()
	h := &hold{partitions: b.partitions(), names: slices.Collect(maps.Values(b.storeNames())), yield: b.yield}
	if err := b.stores().acquireHold(ctx, h, b.identity()); err != nil {
		return err
	}
	b.hold = h
	if b.states, err = b.openStores(); err != nil || len(b.states) == 0 {
		return err
	}
	if err := b.removeFormerStores(); err != nil {
		b.Logger.Warn("could not remove former state from the state directory", "error", err)
	}
	return nil
}

// Close lets go of the backend's partitions. If the stores are its own, it closes them too.
func (b *Backend) Close() error {
	b.Release()
	b.stores().forgetTemporary(b)
	if private := b.private; private != nil {
		b.private = nil
		return private.Close()
	}
	return nil
}

// LedgerNode owns the store of the sinks' ledgers, as an operator owns its state.
var LedgerNode = &dsl.Node{Name: ledger.StateName, Kind: dsl.Operator, Parallelism: 1}

// storeOwners returns the nodes that have a store. Only an end-of-input flush fills the ledgers, so an unbounded
// pipeline needs their store only if it was once bounded.
func (b *Backend) storeOwners() []*dsl.Node {
	if b.only != nil {
		return []*dsl.Node{b.only}
	}
	var owners []*dsl.Node
	for _, f := range b.Plan.Stages {
		owners = append(owners, f.Head)
	}
	if len(owners) > 0 && b.keepsLedgers {
		owners = append(owners, LedgerNode)
	}
	return owners
}

// storeNames returns the stable names of the nodes that have a store.
func (b *Backend) storeNames() map[*dsl.Node]string {
	names := map[*dsl.Node]string{}
	for _, n := range b.storeOwners() {
		names[n] = b.Last.Names.Of(n)
	}
	return names
}

// Memory returns the bytes that all operators of the worker use, and their limit.
func (b *Backend) Memory() (used, limit int64) {
	if stores := cmp.Or(b.Stores, b.private); stores != nil {
		return stores.budget.MemoryBytes()
	}
	return 0, b.Plan.Graph.Options.StateMemory
}

// leastBufferMemory keeps epochs and buffers efficient for a pipeline that starts while its share of the process's
// memory is tiny.
const leastBufferMemory = 32 << 20

// BufferMemory returns the size from which the limits of epochs, inboxes and the producer's buffer are derived:
// options.state_memory. If the pipeline's file does not set that option, a smaller share of the process's memory lowers
// the size, since the buffers are not counted in the share.
func (b *Backend) BufferMemory() int64 {
	o := b.Plan.Graph.Options
	if !o.StateMemoryUnset {
		return o.StateMemory
	}
	_, share := b.Memory()
	return min(o.StateMemory, max(share, leastBufferMemory))
}

// Attach opens the state directory, which must belong to the pipeline's changelog.
func (b *Backend) Attach(ctx context.Context) (err error) {
	if len(b.Plan.Stages) == 0 {
		return nil
	}
	if b.ChangelogID, err = b.Log.ChangelogID(ctx); err != nil {
		return err
	}
	_, err = b.openStores()
	return err
}

// AdoptEpoch adapts the backend to an epoch that was just loaded. Attach opens the stores before that, under guessed
// names, to detect early if another process has locked them. renamed means that the guess was wrong, so AdoptEpoch
// opens the right stores.
func (b *Backend) AdoptEpoch(renamed bool) error {
	b.keepsLedgers = b.Last.Sinks.HasLedgers || b.Plan.FillsLedgers()
	if !renamed {
		return nil
	}
	b.Release()
	_, err := b.openStores()
	return err
}

// Of returns an operator's stable name, its tasks, and the index of the task for each state partition, which is -1 for
// the partitions of other shards. There are no tasks if the operator has no store.
func (b *Backend) Of(n *dsl.Node) (name string, tasks []*statestore.Task, owner []int32) {
	if k := b.states[n]; k != nil {
		tasks, owner = k.tasks, k.owner
	}
	return b.Last.Names.Of(n), tasks, owner
}

// Entries passes the state of the given operators to put, as changelog records. If operators is nil, it passes all
// state.
func (b *Backend) Entries(operators []*dsl.Node, put committed.RecordFunc) error {
	if operators == nil {
		operators = slices.Collect(maps.Keys(b.states))
	}
	for _, n := range operators {
		for _, t := range b.states[n].tasks {
			if err := t.View(b.Last.Names.Of(n)).Entries(put); err != nil {
				return fmt.Errorf("operator %s: write changelog: %w", n.Name, err)
			}
		}
	}
	return nil
}

// Finalize keeps or rolls back the operators' changes of the open epoch.
func (b *Backend) Finalize(keep bool) {
	for n, k := range b.states {
		if n == LedgerNode {
			continue
		}
		for _, t := range k.tasks {
			if keep {
				t.Commit()
			} else {
				t.Abort()
			}
		}
	}
}

// Abort rolls back all changes of the open epoch, including the ledgers' changes.
func (b *Backend) Abort() {
	for _, k := range b.states {
		for _, t := range k.tasks {
			t.Abort()
		}
	}
}

// Release frees the memory of all state, and lets go of its partitions until it is loaded again.
func (b *Backend) Release() {
	if b.parked != nil {
		b.parked.yield()
	}
	for _, k := range b.states {
		k.release()
	}
	if b.hold != nil {
		b.stores().releaseHold(b.hold)
	}
	b.parked = nil
	b.hold = nil
	b.states = nil
	b.loaded = false
}
