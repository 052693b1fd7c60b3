package log

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/heartbeat"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// startHeartbeats offers a member of a cluster for elections, and waits until it leads what it
// was given. The partitions must be open.
func (n *Node) startHeartbeats(ctx context.Context) error {
	if n.peers == nil {
		return nil
	}
	n.heartbeats = heartbeat.Start(heartbeat.Options{
		NodeID: n.opts.NodeID, BrokerEpoch: n.replicas.Broker().Epoch, Timing: n.opts.Cluster.timing,
		Meta: n.meta, Health: n.health, Backlog: n.backlog, Clock: &n.clock, Logger: n.opts.Logger,
		Send: func(ctx context.Context, h meta.Heartbeat) (meta.HeartbeatResponse, error) {
			return host.Ask[meta.HeartbeatResponse](ctx, n.meta, h)
		},
	})
	if err := n.heartbeats.AwaitUnfenced(ctx); err != nil {
		return fmt.Errorf("wait for the controller to accept this node: %w", err)
	}
	return n.replicas.Sync(ctx, n.meta.Image().Index())
}

func (n *Node) health() (meta.Health, error) {
	disk := n.disk.Health()
	h := meta.Health{LongestSync: disk.LongestSync, DiskFull: disk.Full, DiskUsedBytes: disk.UsedBytes, DiskTotalBytes: disk.TotalBytes}
	if cause := n.failed.Load(); cause != nil {
		return h, *cause
	}
	return h, nil
}

func (n *Node) backlog(ctx context.Context, index uint64) (partitions int, bytes int64) {
	_ = n.replicas.Sync(ctx, index) // fails only when the node closes
	s := n.replicas.Stats()
	return s.BacklogPartitions, s.BacklogBytes
}

// clockTrusted reports whether the node may delete by the time of day. A lone node has no other
// clock to compare with.
func (n *Node) clockTrusted(now time.Time) bool { return n.peers == nil || n.clock.Trusted(now) }
