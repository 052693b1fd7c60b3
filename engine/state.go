package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/statestore"
)

// stateBackend opens, restores and checkpoints the state of a pipeline's keyed operators.
type stateBackend struct {
	*job
	last   *committedEpoch
	states map[*dsl.Node]*keyedState
	budget *statestore.Budget // of all operators; nil until the stores are open

	keepsLedgers bool // see storeOwners

	cluster     string
	changelogID [16]byte
	tombstones  time.Duration // the changelog's delete.retention.ms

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

func (k *keyedState) commit() {
	for _, t := range k.tasks {
		t.Commit()
	}
}

func (k *keyedState) abort() {
	for _, t := range k.tasks {
		t.Abort()
	}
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
		b.states, b.budget = map[*dsl.Node]*keyedState{}, statestore.NewBudget(b.settings.StateMemory)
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
	dir, err := stateDir(cmp.Or(b.options.FS, vfs.OS()), b.options.StateDir, b.last.stableName(n))
	if err != nil {
		return err
	}
	// A store has up to four write buffers, which come on top of the budget.
	memTable := min(max(b.settings.StateMemory/16/int64(max(len(b.plan.Stages), 1)), 1<<20), 8<<20)
	store, err := statestore.Open(statestore.Options{
		FS: b.options.FS, Dir: dir, Logger: b.logger, MemTableBytes: uint64(memTable),
		Budget: b.budget, Overdraw: n == ledgerNode,
		Identity: statestore.Identity{
			ClusterID: b.cluster, Pipeline: b.plan.Graph.Name,
			ChangelogTopicID: b.changelogID, Partitions: int32(b.settings.StatePartitions),
		},
	})
	if err != nil {
		return err
	}
	b.states[n] = &keyedState{node: n, store: store, flush: newFlusher(store)}
	return nil
}

func (b *stateBackend) parallelism(n *dsl.Node) int {
	if n.Parallelism > 0 {
		return n.Parallelism
	}
	return b.options.Parallelism
}

func changelogFor(p *plan.Plan, out *epochWriter) changelogWriter {
	topic := p.ChangelogTopic()
	return func(partition int32, key, value []byte) error {
		return out.Append(topic, partition, time.Now().UnixMilli(), key, value)
	}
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
		return 0, b.settings.StateMemory
	}
	return b.budget.MemoryBytes()
}

// openStores opens the state directory, which must belong to this changelog.
func (p *Pipeline) openStores(ctx context.Context) error {
	if len(p.plan.Stages) == 0 {
		return nil
	}
	changelog, err := p.client.DescribeTopic(ctx, p.plan.ChangelogTopic())
	if err != nil {
		return err
	}
	p.backend.changelogID = changelog.ID
	return p.backend.openStates()
}
