// Package state holds the stores of a pipeline's keyed operators. It restores them from checkpoints and
// the changelog, and writes checkpoints between epochs.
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
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/statestore"
)

// Options configures a Backend.
type Options struct {
	FS          vfs.FS
	Dir         string
	Parallelism int // tasks of a keyed operator that asks for no number
	AtLeastOnce bool
	Plan        *plan.Plan
	Log         *committed.Log
	Last        *committed.Epoch
	Logger      *slog.Logger
	Progress    *monitor.Progress
	// Stores are the worker's. If nil, the backend has its own in FS and Dir.
	Stores *Stores
	// Budget is for the backend's own stores; default one of options.state_memory.
	Budget *statestore.Budget
}

// Backend restores and checkpoints a shard's part of the state of a pipeline's keyed operators. It belongs
// to the shard's coordinator.
type Backend struct {
	Options
	// Partitions are the state partitions of the next Load, ascending; nil means all.
	Partitions []int32
	// Cluster and changelogID identify the changelog that the stores belong to.
	Cluster     string
	ChangelogID [16]byte

	private *Stores   // see Options.Stores
	only    *dsl.Node // see NewTemporary
	hold    *hold
	states  map[*dsl.Node]*keyedState // nil without a hold
	loaded  bool                      // states hold the last committed epoch
	parked  *parked                   // nil with a hold

	// Only a standby has these.
	yield     func()
	ownBudget *statestore.Budget

	keepsLedgers bool          // see storeOwners
	Tombstones   time.Duration // the changelog's delete.retention.ms

	// What the recovery scan of the take-over has shown; see Resume.
	stored      map[string]bool
	scannedEnds []int64

	checkpointDue  atomic.Bool  // set by the coordinator, read by tasks
	checkpointLag  atomic.Int32 // likewise; slices are doubled this often
	lastCheckpoint time.Time
	lastPostponed  time.Time // see checkpointCanWait
	checkpointed   uint64    // the first epoch that the last checkpoint lacks; 0 if unknown

	damages damages
}

// keyedState is the state of one keyed operator in this shard: a store on disk,
// and a task per goroutine that owns part of the state partitions.
type keyedState struct {
	node  *dsl.Node
	name  string // stable
	store *store
	tasks []*statestore.Task
	owner []int32 // task of each state partition; -1 for those of other shards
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
		name := b.Last.StableName(n)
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

// LedgerNode owns the store of the sinks' ledgers, as an operator owns its state. No node of a
// pipeline can have its name.
var LedgerNode = &dsl.Node{Name: "sinks.ledger", Kind: dsl.Operator, Parallelism: 1}

// storeOwners returns the nodes that have a store. Only an end-of-input flush fills the ledgers, so a pipeline
// that never ends needs them only if it once did.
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
		names[n] = b.Last.StableName(n)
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

// leastBufferMemory keeps epochs and buffers efficient for a pipeline that starts while its share is tiny.
const leastBufferMemory = 32 << 20

// BufferMemory returns the size from which epochs, inboxes and the producer's buffer derive. It is
// options.state_memory. If the file does not set that, a smaller share lowers it, since buffers come on top.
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

// AdoptEpoch adapts to an epoch that was just loaded. If renamed, the stores were opened under names that
// were guessed, to detect early if another process holds them.
func (b *Backend) AdoptEpoch(renamed bool) error {
	b.keepsLedgers = b.Last.HasLedgers || b.Plan.FillsLedgers()
	if !renamed {
		return nil
	}
	b.Release()
	_, err := b.openStores()
	return err
}

// Of returns an operator's stable name, its tasks, and the task of each state partition, which is -1 for those of
// other shards. There are no tasks if it has no store.
func (b *Backend) Of(n *dsl.Node) (name string, tasks []*statestore.Task, owner []int32) {
	if k := b.states[n]; k != nil {
		tasks, owner = k.tasks, k.owner
	}
	return b.Last.StableName(n), tasks, owner
}

// Entries passes the state of the operators to put, as changelog records. nil means all state.
func (b *Backend) Entries(operators []*dsl.Node, put committed.RecordFunc) error {
	if operators == nil {
		operators = slices.Collect(maps.Keys(b.states))
	}
	for _, n := range operators {
		for _, t := range b.states[n].tasks {
			if err := t.View(b.Last.StableName(n)).Entries(put); err != nil {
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

// Abort rolls back all changes of the open epoch, also those of the ledgers.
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
