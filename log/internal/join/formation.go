package join

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// replacePause is the time between attempts to retire a dead member.
const replacePause = time.Second

// AwaitFormation waits until a new cluster with seeds has enough nodes for the default number of
// replicas. Clients that came earlier would create their topics with fewer. This node must be
// registered.
func (m *Member) AwaitFormation(ctx context.Context, metadata *host.Meta) error {
	if m.seeder == nil {
		return nil
	}
	want := min(len(m.seeder.addresses), meta.DefaultReplicas)
	return m.seeder.persist(ctx, func() error {
		im := metadata.Image()
		if have := im.CountRegistered(); have < want && isNew(im) {
			return postponef("%d of %d nodes have joined the new cluster", have, want)
		}
		return nil
	})
}

// isNew reports whether no client has used a cluster yet. One at level 1 is old, and needs a
// client to finalize it before any node can join.
func isNew(im *meta.Image) bool {
	for t := range im.Topics() {
		if !t.Internal {
			return false
		}
	}
	return im.Feature(meta.FeatureVersion) >= meta.ClusterLevel
}

// ReplacePredecessors retires the dead members whose address a node with seeds has taken, so that
// their replicas are rebuilt. It accepts no loss of data, and keeps trying until ctx ends.
func (m *Member) ReplacePredecessors(ctx context.Context, metadata *host.Meta) {
	if m.seeder == nil {
		return
	}
	for left := m.predecessors(metadata.Image()); len(left) > 0; left = m.predecessors(metadata.Image()) {
		for _, id := range left {
			if b := metadata.Image().Broker(id); b != nil && !b.Fenced {
				continue
			}
			_, err := host.Ask[any](ctx, metadata, meta.RetireNode{NodeID: id, Dead: true})
			if rejection, ok := errors.AsType[*meta.Error](err); ok && !rejection.Code.Retriable && !m.irreplaceable(id) {
				m.refusals.Store(id, true)
				m.opts.Logger.Warn(`cannot replace the dead node that had this address: start it at another, or use "millrace cluster retire --dead"`, "other", id, "reason", err)
			} else if err == nil {
				m.opts.Logger.Info("replaced the dead node that had this address", "other", id)
			}
		}
		if wait.For(ctx, replacePause) != nil {
			return
		}
	}
}

// Replacing returns a dead member that ReplacePredecessors has yet to retire, and whose replicas
// this node is about to get.
func (m *Member) Replacing(im *meta.Image) (id int32, ok bool) {
	for _, id := range m.predecessors(im) {
		if m.seeder != nil && !m.irreplaceable(id) {
			return id, true
		}
	}
	return 0, false
}

// irreplaceable reports whether the controller has refused to retire a predecessor.
func (m *Member) irreplaceable(id int32) bool {
	_, refused := m.refusals.Load(id)
	return refused
}

// predecessors returns the older members that have this node's address.
func (m *Member) predecessors(im *meta.Image) (ids []int32) {
	for n := range im.Nodes() {
		if n.Address == m.address && n.NodeID < m.identity.NodeID {
			ids = append(ids, n.NodeID)
		}
	}
	return ids
}
