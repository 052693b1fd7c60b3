// Package state holds the stores of a pipeline's keyed operators. It restores them from checkpoints and
// the changelog, and writes checkpoints between epochs.
package state

import (
	"context"
	"errors"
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
}

// Backend opens, restores and checkpoints the state of a pipeline's keyed operators.
type Backend struct {
	Options
	// Cluster and changelogID identify the changelog that the stores belong to.
	Cluster     string
	ChangelogID [16]byte

	states       map[*dsl.Node]*keyedState
	budget       *statestore.Budget // of all operators; nil until the stores are open
	keepsLedgers bool               // see storeOwners
	Tombstones   time.Duration      // the changelog's delete.retention.ms
	temporaries  int                // directories named so far

	// What the survey of the take-over has shown; see Resume.
	stored       map[string]bool
	surveyedEnds []int64

	checkpointDue  atomic.Bool  // set by the coordinator, read by tasks
	checkpointLag  atomic.Int32 // likewise; slices are doubled this often
	lastCheckpoint time.Time

	damages damages
}

// keyedState is the state of one keyed operator on this worker: a store on disk,
// and a task per goroutine that owns part of the state partitions.
type keyedState struct {
	node  *dsl.Node
	store *statestore.Store
	tasks []*statestore.Task
	owner []int32 // task of each state partition
	flush *flusher
}

func (k *keyedState) release() {
	for _, t := range k.tasks {
		t.Release()
	}
	k.tasks = nil
}

// open opens the stores that are not open yet; they stay open until Run ends.
func (b *Backend) open() error {
	if b.states == nil {
		b.states, b.budget = map[*dsl.Node]*keyedState{}, statestore.NewBudget(b.Plan.Graph.Options.StateMemory)
	}
	for _, n := range b.storeOwners() {
		if b.states[n] != nil {
			continue
		}
		if err := b.openStore(n); err != nil {
			return fmt.Errorf("open state of operator %s: %w", n.Name, err)
		}
	}
	return nil
}

func (b *Backend) openStore(n *dsl.Node) error {
	dir, err := stateDir(b.FS, b.Dir, b.Last.StableName(n))
	if err != nil {
		return err
	}
	store, err := statestore.Open(statestore.Options{
		FS: b.FS, Dir: dir, Logger: b.Logger, MemTableBytes: b.memTableBytes(),
		Budget: b.budget,
		Identity: statestore.Identity{
			ClusterID: b.Cluster, Pipeline: b.Plan.Graph.Name,
			ChangelogTopicID: b.ChangelogID, Partitions: int32(b.Plan.Graph.Options.StatePartitions),
		},
	})
	if err != nil {
		return err
	}
	b.states[n] = &keyedState{node: n, store: store, flush: newFlusher(store)}
	return nil
}

// memTableBytes returns the size of a store's write buffers. It has up to four, on top of the budget.
func (b *Backend) memTableBytes() uint64 {
	return uint64(min(max(b.Plan.Graph.Options.StateMemory/64/int64(max(len(b.Plan.Stages), 1)), 1<<20), 8<<20))
}

// Close flushes the checkpoints and closes the stores. One that is damaged is set aside.
func (b *Backend) Close() error {
	var errs []error
	for _, k := range b.states {
		k.release()
		flushed := errors.Join(k.flush.close(), k.store.Flush())
		if damage, ok := errors.AsType[*statestore.DiskError](flushed); ok && errors.Is(damage, statestore.ErrDamaged) {
			b.Logger.Warn("an operator's state is damaged on disk, and will be restored from the changelog", "operator", k.node.Name, "error", damage)
			flushed = nil
		}
		if err := errors.Join(flushed, k.store.Close()); err != nil {
			errs = append(errs, fmt.Errorf("close state of operator %s: %w", k.node.Name, err))
		}
	}
	b.states = nil
	return errors.Join(errs...)
}

// LedgerNode owns the store of the sinks' ledgers, as an operator owns its state. No node of a
// pipeline can have its name.
var LedgerNode = &dsl.Node{Name: "sinks.ledger", Kind: dsl.Operator, Parallelism: 1}

// storeOwners returns the nodes that have a store. Only a closing fills the ledgers, so a pipeline
// that never ends needs them only if it once did.
func (b *Backend) storeOwners() []*dsl.Node {
	var owners []*dsl.Node
	for _, f := range b.Plan.Stages {
		owners = append(owners, f.Head)
	}
	if len(owners) > 0 && b.keepsLedgers {
		owners = append(owners, LedgerNode)
	}
	return owners
}

// Memory returns the bytes that all operators use, and their limit.
func (b *Backend) Memory() (used, limit int64) {
	if b.budget == nil {
		return 0, b.Plan.Graph.Options.StateMemory
	}
	return b.budget.MemoryBytes()
}

// Attach opens the state directory, which must belong to the pipeline's changelog.
func (b *Backend) Attach(ctx context.Context) (err error) {
	if len(b.Plan.Stages) == 0 {
		return nil
	}
	if b.ChangelogID, err = b.Log.ChangelogID(ctx); err != nil {
		return err
	}
	return b.open()
}

// Follow adapts to an epoch that was just loaded. If renamed, the stores were opened under names that
// were guessed, to detect early if another process holds them, and are reopened.
func (b *Backend) Follow(renamed bool) error {
	b.keepsLedgers = b.Last.HasLedgers || b.Plan.Graph.Bounded()
	if !renamed {
		return nil
	}
	if err := b.Close(); err != nil {
		return err
	}
	return b.open()
}

// Of returns an operator's stable name, its tasks, and the task of each state partition. There are no
// tasks if it has no store.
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

// Release frees the memory of all state, until it is loaded again.
func (b *Backend) Release() {
	for _, k := range b.states {
		k.release()
	}
}
