package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

var errNoLeader = errors.New("it has no leader: start a node that has a replica, or delete the topic")

// attempt is the controller's try at one backup.
//
// Copying each log by itself could keep an effect without its cause: a commit marker without its
// records, or a consumer's offset beyond the log end. Causes also pass through clients, so nothing
// in the logs can order them. Instead all logs stand still for a moment:
//
//  1. Leaders upload most of what their chains lack.
//  2. They pin their logs, so that nothing which follows the cut removes a record before it.
//  3. They pause all appends, and report each log's range. The controller takes its image, and
//     each node confirms that its pause has lasted until then.
//  4. Leaders upload the rest once it is committed.
//
// Each partition must be reported and finished in the image's leader epoch.
type attempt struct {
	t      *Tier
	id     uint64
	number int64
	base   map[meta.PartitionRef]BackupChain

	image  *meta.Image
	nodes  []int32                        // the leaders in image
	ranges map[meta.PartitionRef]LogRange // of the cut
}

// attemptBackup continues the chains of base up to a new cut, and returns the manifest to be written.
func (t *Tier) attemptBackup(ctx context.Context, number int64, base map[meta.PartitionRef]BackupChain) (*Manifest, error) {
	a := &attempt{t: t, id: rand.Uint64(), number: number, base: base}
	if err := a.findLeaders(); err != nil {
		return nil, err
	}
	if _, err := a.ask(ctx, stepCatchUp); err != nil {
		return nil, err
	}
	if err := a.findLeaders(); err != nil {
		return nil, err
	}
	at, err := a.cut(ctx)
	if err != nil {
		a.abandon(ctx)
		return nil, err
	}
	finished, err := a.ask(ctx, stepFinish)
	if err != nil {
		return nil, err
	}
	m := &Manifest{BackupName{number, at.UnixMilli()}, a.image, map[meta.PartitionRef]BackupChain{}}
	for _, resp := range finished {
		maps.Copy(m.Chains, resp.Chains)
	}
	return m, nil
}

func (a *attempt) findLeaders() error {
	a.image, a.nodes = a.t.o.Image(), nil
	for ref, p := range partitionsOf(a.image) {
		if p.Leader < 0 {
			return partitionFault(a.image, ref, errNoLeader)
		}
		if !slices.Contains(a.nodes, p.Leader) {
			a.nodes = append(a.nodes, p.Leader)
		}
	}
	return nil
}

// cut sets image and ranges to those of one instant, which it returns.
func (a *attempt) cut(ctx context.Context) (at time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, cutTimeout)
	defer cancel()
	if _, err := a.ask(ctx, stepPin); err != nil {
		return at, err
	}
	paused, err := a.ask(ctx, stepPause)
	if err != nil {
		return at, err
	}
	if err := a.t.o.Cluster.Barrier(ctx); err != nil { // this node may have been deposed
		return at, fmt.Errorf("confirm the metadata: %w", err)
	}
	a.image, at = a.t.o.Image(), time.Now()
	if _, err := a.ask(ctx, stepResume); err != nil {
		return at, err
	}
	a.ranges = map[meta.PartitionRef]LogRange{}
	for ref, p := range partitionsOf(a.image) {
		r, answered := paused[p.Leader].Ranges[ref]
		if !answered || r.LeaderEpoch != p.LeaderEpoch {
			return at, partitionFault(a.image, ref, errors.New("its leader has just changed, or does not serve it"))
		}
		r.Start = chainStart(a.image, ref, r.Start)
		a.ranges[ref] = r
	}
	return at, nil
}

// abandon spares the nodes the wait for cutTimeout.
func (a *attempt) abandon(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxPause)
	defer cancel()
	_, _ = a.ask(ctx, stepAbandon)
}

// ask sends a step to all nodes at once, and waits for all: what one uploads serves the next attempt.
func (a *attempt) ask(ctx context.Context, step BackupStep) (map[int32]BackupResponse, error) {
	responses, errs := make([]BackupResponse, len(a.nodes)), make([]error, len(a.nodes))
	var calls sync.WaitGroup
	for i, node := range a.nodes {
		calls.Go(func() { responses[i], errs[i] = a.t.o.Cluster.Call(ctx, node, a.request(step, node)) })
	}
	calls.Wait()
	byNode := map[int32]BackupResponse{}
	for i, node := range a.nodes {
		if errs[i] != nil {
			return nil, errs[i]
		}
		if f := responses[i].Fault; f != nil {
			return nil, fmt.Errorf("node %d: %w", node, f)
		}
		byNode[node] = responses[i]
	}
	return byNode, nil
}

func (a *attempt) request(step BackupStep, node int32) BackupRequest {
	req := BackupRequest{Step: step, Attempt: a.id, Index: a.image.Index(), Number: a.number, Claimed: a.image.Tier().Claimed}
	if step != stepCatchUp && step != stepFinish {
		return req
	}
	req.Chains, req.Ranges = map[meta.PartitionRef]BackupChain{}, map[meta.PartitionRef]LogRange{}
	for ref, p := range partitionsOf(a.image) {
		if p.HasReplica(node) { // it may come to lead while it catches up
			req.Chains[ref] = a.base[ref]
		}
		if p.Leader == node && step == stepFinish {
			req.Ranges[ref] = a.ranges[ref]
		}
	}
	return req
}
