package state

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/statestore"
)

// parked is the state of a shard between a cut and its next Load.
//
// After most cuts a shard keeps its partitions, and writing and reloading their state would take seconds. So the tasks
// stay in memory. If another shard or the follower wants one of the partitions, it first writes the tasks' checkpoint,
// by calling the hold's yield.
type parked struct {
	once   sync.Once // the tasks are either resumed or given up
	hold   *hold
	states map[*dsl.Node]*keyedState
	at     map[int32]statestore.Position // just after the shard's last commit
	giveUp func()
}

// Park lets another shard or the follower have the partitions, with a checkpoint of the last committed epoch.
// If nobody takes them and the changelog stays as it is, the next Load continues with the state in memory. No
// task may be running or hold changes. Park returns the error of an earlier checkpoint, if one has failed.
func (b *Backend) Park() error {
	if b.parked != nil {
		return nil
	}
	if !b.loaded {
		b.Release()
		return nil
	}
	b.Abort() // returns the memory of the operators
	err := b.flushFailure()
	p := &parked{hold: b.hold, states: b.states, at: b.checkpointPositions(b.hold.partitions, b.Last.Number.Load()+1)}
	stores := b.stores()
	logger := b.Logger
	checkpoints := b.mayCheckpoint()
	p.giveUp = func() {
		for _, k := range p.states {
			if checkpoints {
				if err := k.checkpoint(func(*statestore.Task) map[int32]statestore.Position { return p.at }); err != nil {
					logger.Debug("the next holder restores from an earlier checkpoint", "error", err) // a lasting error recurs there
				}
			}
			k.release()
		}
		stores.releaseHold(p.hold)
	}
	b.parked = p
	b.hold = nil
	b.states = nil
	b.loaded = false
	stores.setYield(p.hold, p.yield)
	return err
}

// yield checkpoints and releases the parked tasks, unless they have been resumed. It returns once either has happened.
func (p *parked) yield() { p.once.Do(p.giveUp) }

// unpark resumes the parked tasks, if they hold the state that Load would restore.
func (b *Backend) unpark(ctx context.Context) (resumed bool, err error) {
	p := b.parked
	if p == nil || !slices.Equal(p.hold.partitions, b.partitions()) || !b.sameNames(p.states) || b.stores().Err() != nil {
		return false, nil
	}
	if err := b.findEnds(ctx); err != nil {
		return false, err
	}
	x := b.Last.Changelog
	for partition, at := range p.at {
		if end := x.Ends[partition]; at.Offset != end || !b.usable(at, end, x, b.Last.Number.Load(), b.Last.History()) {
			return false, nil
		}
	}
	p.once.Do(func() {
		b.stores().setYield(p.hold, nil)
		b.parked = nil
		b.hold = p.hold
		b.states = p.states
		resumed = true
	})
	return resumed, nil
}

// sameNames reports whether states are in the stores that the backend would use now.
func (b *Backend) sameNames(states map[*dsl.Node]*keyedState) bool {
	return maps.EqualFunc(states, b.storeNames(), func(k *keyedState, name string) bool {
		return k.name == name && k.store.identity == b.identity()
	})
}
