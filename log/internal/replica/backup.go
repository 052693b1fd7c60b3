package replica

import (
	"context"

	"github.com/millrace/millrace/log/internal/tier"
)

// methodBackup takes a tier.BackupRequest and returns a tier.BackupResponse.
const methodBackup = "backup"

// backupCluster implements tier.Cluster.
type backupCluster struct{ m *Manager }

func (c backupCluster) Sources(ctx context.Context, index uint64) (sources []tier.Source, err error) {
	if err := c.m.Sync(ctx, index); err != nil {
		return nil, err
	}
	for _, r := range c.m.sorted() {
		if r.leader != nil && r.leader.Leads(r.state.LeaderEpoch) {
			sources = append(sources, tier.Source{Partition: r.ref, Topic: r.topic.Name,
				LeaderEpoch: r.state.LeaderEpoch, UncleanEpoch: r.state.UncleanEpoch, Log: r.log, Leader: r.leader})
		}
	}
	return sources, nil
}

// Pause takes each gate once. An append that gets the gate later sees the pause; see Partition.enter.
func (c backupCluster) Pause(ctx context.Context) error {
	resumed := new(ctx.Done())
	for was := c.m.resumed.Load(); ; was = c.m.resumed.Load() {
		if was != nil {
			<-*was // that of a deposed controller, which must not be cut short
		}
		if c.m.resumed.CompareAndSwap(was, resumed) {
			break
		}
	}
	for _, r := range c.m.all() {
		if r.leader == nil {
			continue
		}
		select {
		case r.leader.gate <- struct{}{}:
			<-r.leader.gate
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

func (c backupCluster) Barrier(ctx context.Context) error { return c.m.o.Meta.Barrier(ctx) }

func (c backupCluster) Call(ctx context.Context, node int32, request tier.BackupRequest) (response tier.BackupResponse, err error) {
	if node == c.m.o.NodeID || c.m.o.Peers == nil {
		return c.m.ServeBackup(ctx, request), nil
	}
	body, err := c.m.o.Peers.Call(ctx, node, methodBackup, codec.Encode(request))
	if err == nil {
		err = codec.Decode(body, &response)
	}
	return response, err
}

// ServeBackup carries out a step of a backup on this node.
func (m *Manager) ServeBackup(ctx context.Context, request tier.BackupRequest) tier.BackupResponse {
	return m.tier.ServeBackup(ctx, request)
}

func (m *Manager) serveBackup(ctx context.Context, _ int32, body []byte) ([]byte, error) {
	var request tier.BackupRequest
	if err := codec.Decode(body, &request); err != nil {
		return nil, err
	}
	return codec.Encode(m.ServeBackup(ctx, request)), nil
}

// BackupHealth returns what the node knows of backups as the controller.
func (m *Manager) BackupHealth() tier.BackupHealth { return m.tier.BackupHealth() }

// Leads implements tier.SourceLeader.
func (p *Partition) Leads(epoch int32) bool { return p.LeaderEpoch() == epoch && !p.ended() }

// Pin implements tier.SourceLeader.
func (p *Partition) Pin(ctx context.Context) (unpin func(), err error) {
	unpinSegments, err := p.log.PinSegments(ctx)
	if err != nil {
		return nil, err
	}
	if !p.deleting.Acquire(ctx) {
		unpinSegments()
		return nil, ctx.Err()
	}
	return func() {
		p.deleting.Release()
		unpinSegments()
	}, nil
}
