package replica

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/tier"
)

// methodLogEdges takes an edgesRequest and returns logEdges.
const methodLogEdges = "log-edges"

type edgesRequest struct {
	Partition meta.PartitionRef
	Below     int64
	// Index is that of the metadata by which the leader refuses further writes.
	Index uint64
}

// logEdges is what a claim needs to know of a leader's log.
type logEdges struct {
	Start int64
	// LastHeader is that of the last batch below edgesRequest.Below, if there is one.
	LastHeader []byte
}

// ClaimTier makes the cluster the owner of its tier; see tier.Tier.Claim.
func (m *Manager) ClaimTier(ctx context.Context, adopt, dryRun bool) (*tier.ClaimPlan, error) {
	var lastBatch tier.LastBatch
	if adopt {
		lastBatch = func(ctx context.Context, ref meta.PartitionRef, below int64) ([]byte, error) {
			edges, err := m.askLogEdges(ctx, ref, below)
			return edges.LastHeader, err
		}
	}
	start := func(ctx context.Context, ref meta.PartitionRef) (int64, error) {
		edges, err := m.askLogEdges(ctx, ref, 0)
		return edges.Start, err
	}
	return m.tier.Claim(ctx, lastBatch, start, dryRun)
}

func (m *Manager) askLogEdges(ctx context.Context, ref meta.PartitionRef, below int64) (edges logEdges, err error) {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	im := m.o.Meta.Image()
	request := codec.Encode(edgesRequest{ref, below, im.Index()})
	var answer []byte
	switch p := im.Partition(ref.Topic, ref.Index); {
	case p == nil || p.Leader < 0:
		err = errors.New(`it has no leader whose log could be compared with the tier: see "millrace cluster info"`)
	case p.Leader == m.o.NodeID:
		answer, err = m.serveLogEdges(ctx, p.Leader, request)
	default:
		answer, err = m.o.Peers.Call(ctx, p.Leader, methodLogEdges, request)
	}
	if err == nil {
		err = codec.Decode(answer, &edges)
	}
	return edges, err
}

func (m *Manager) serveLogEdges(ctx context.Context, _ int32, body []byte) ([]byte, error) {
	var request edgesRequest
	if err := codec.Decode(body, &request); err != nil {
		return nil, err
	}
	if err := m.Sync(ctx, request.Index); err != nil {
		return nil, err
	}
	p, err := m.Partition(request.Partition.Topic, request.Partition.Index)
	if err != nil {
		return nil, err
	}
	select {
	case p.gate <- struct{}{}: // an append that was admitted earlier has ended
		defer func() { <-p.gate }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	header, err := tier.LastHeader(p.log, request.Below)
	return codec.Encode(logEdges{p.log.LogStart(), header}), err
}

// admitTiered refuses an append whose offsets may belong to other records in the tier.
func (p *Partition) admitTiered(o AppendOptions) error {
	tiered := p.tiered.Load()
	if tiered == nil {
		return nil
	}
	if err := p.m.tier.Refusal(); err != nil {
		code := kerr.PolicyViolation
		if o.Origin == FromCoordinator { // which must try again
			code = kerr.NotEnoughReplicas
		}
		return meta.Errorf(code, "%s/%d: %v", p.name, p.index, err)
	}
	if s := tiered.State().In(p.m.o.Meta.Image()); s != nil && s.Adopted() && s.End > p.log.LogEnd() {
		return meta.Errorf(kerr.NotLeaderForPartition, "%s/%d has yet to continue after the records that it has adopted", p.name, p.index)
	}
	return nil
}

// catchUp waits until the node's metadata and replicas reflect all that is committed.
func (m *Manager) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	if m.o.Peers != nil {
		if err := m.o.Meta.Barrier(ctx); err != nil {
			return err
		}
	}
	return m.Sync(ctx, m.o.Meta.Image().Index())
}
