package engine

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
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/statestore"
)

// stateOptions configures a stateBackend.
type stateOptions struct {
	fs          vfs.FS
	dir         string
	parallelism int // tasks of a keyed operator that asks for no number
	atLeastOnce bool
	plan        *plan.Plan
	log         *pipelineLog
	last        *committedEpoch
	logger      *slog.Logger
}

// stateBackend opens, restores and checkpoints the state of a pipeline's keyed operators.
type stateBackend struct {
	stateOptions
	// cluster and changelogID identify the changelog that the stores belong to.
	cluster     string
	changelogID [16]byte

	states       map[*dsl.Node]*keyedState
	budget       *statestore.Budget // of all operators; nil until the stores are open
	keepsLedgers bool               // see storeOwners
	tombstones   time.Duration      // the changelog's delete.retention.ms

	checkpointDue  atomic.Bool // set by the coordinator, read by tasks
	lastCheckpoint time.Time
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

// openStates opens the stores that are not open yet; they stay open until Run ends.
func (b *stateBackend) openStates() error {
	if b.states == nil {
		b.states, b.budget = map[*dsl.Node]*keyedState{}, statestore.NewBudget(b.plan.Graph.Options.StateMemory)
	}
	for _, n := range b.storeOwners() {
		if b.states[n] != nil {
			continue
		}
		if err := b.openState(n); err != nil {
			return fmt.Errorf("open state of operator %s: %w", n.Name, err)
		}
	}
	return nil
}

func (b *stateBackend) openState(n *dsl.Node) error {
	dir, err := stateDir(b.fs, b.dir, b.last.stableName(n))
	if err != nil {
		return err
	}
	// A store has up to four write buffers, which come on top of the budget.
	memTable := min(max(b.plan.Graph.Options.StateMemory/16/int64(max(len(b.plan.Stages), 1)), 1<<20), 8<<20)
	store, err := statestore.Open(statestore.Options{
		FS: b.fs, Dir: dir, Logger: b.logger, MemTableBytes: uint64(memTable),
		Budget: b.budget, Overdraw: n == ledgerNode,
		Identity: statestore.Identity{
			ClusterID: b.cluster, Pipeline: b.plan.Graph.Name,
			ChangelogTopicID: b.changelogID, Partitions: int32(b.plan.Graph.Options.StatePartitions),
		},
	})
	if err != nil {
		return err
	}
	b.states[n] = &keyedState{node: n, store: store, flush: newFlusher(store)}
	return nil
}

// closeStates flushes the checkpoints and closes the stores.
func (b *stateBackend) closeStates() error {
	var errs []error
	for _, k := range b.states {
		k.release()
		if err := errors.Join(k.flush.close(), k.store.Flush(), k.store.Close()); err != nil {
			errs = append(errs, fmt.Errorf("close state of operator %s: %w", k.node.Name, err))
		}
	}
	b.states = nil
	return errors.Join(errs...)
}

// ledgerNode owns the store of the sinks' ledgers, as an operator owns its state. No node of a
// pipeline can have its name.
var ledgerNode = &dsl.Node{Name: "sinks.ledger", Kind: dsl.Operator, Parallelism: 1}

// storeOwners returns the nodes that have a store. Only a closing fills the ledgers, so a pipeline
// that never ends needs them only if it once did.
func (b *stateBackend) storeOwners() []*dsl.Node {
	var owners []*dsl.Node
	for _, f := range b.plan.Stages {
		owners = append(owners, f.Head)
	}
	if len(owners) > 0 && b.keepsLedgers {
		owners = append(owners, ledgerNode)
	}
	return owners
}

// memory returns the bytes that all operators use, and their limit.
func (b *stateBackend) memory() (used, limit int64) {
	if b.budget == nil {
		return 0, b.plan.Graph.Options.StateMemory
	}
	return b.budget.MemoryBytes()
}

// attach opens the state directory, which must belong to the pipeline's changelog.
func (b *stateBackend) attach(ctx context.Context) (err error) {
	if len(b.plan.Stages) == 0 {
		return nil
	}
	if b.changelogID, err = b.log.changelogID(ctx); err != nil {
		return err
	}
	return b.openStates()
}

// follow adapts to an epoch that was just loaded. If renamed, the stores were opened under names that
// were guessed, to detect early if another process holds them, and are reopened.
func (b *stateBackend) follow(renamed bool) error {
	b.keepsLedgers = b.last.hasLedgers || b.plan.Graph.Bounded()
	if !renamed {
		return nil
	}
	if err := b.closeStates(); err != nil {
		return err
	}
	return b.openStates()
}

// of returns an operator's stable name, its tasks, and the task of each state partition. There are no
// tasks if it has no store.
func (b *stateBackend) of(n *dsl.Node) (name string, tasks []*statestore.Task, owner []int32) {
	if k := b.states[n]; k != nil {
		tasks, owner = k.tasks, k.owner
	}
	return b.last.stableName(n), tasks, owner
}

// entries passes the state of the operators to put, as changelog records. nil means all state.
func (b *stateBackend) entries(operators []*dsl.Node, put recordFunc) error {
	if operators == nil {
		operators = slices.Collect(maps.Keys(b.states))
	}
	for _, n := range operators {
		for _, t := range b.states[n].tasks {
			if err := t.View(b.last.stableName(n)).Entries(put); err != nil {
				return fmt.Errorf("operator %s: write changelog: %w", n.Name, err)
			}
		}
	}
	return nil
}

// finalize keeps or rolls back the operators' changes of the open epoch.
func (b *stateBackend) finalize(keep bool) {
	for _, f := range b.plan.Stages {
		for _, t := range b.states[f.Head].tasks {
			if keep {
				t.Commit()
			} else {
				t.Abort()
			}
		}
	}
}

// abort rolls back all changes of the open epoch, also those of the ledgers.
func (b *stateBackend) abort() {
	for _, k := range b.states {
		for _, t := range k.tasks {
			t.Abort()
		}
	}
}

// release frees the memory of all state, until it is loaded again.
func (b *stateBackend) release() {
	for _, k := range b.states {
		k.release()
	}
}
