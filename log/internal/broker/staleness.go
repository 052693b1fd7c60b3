package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/server"
)

// A node's metadata lags the controller's, usually by milliseconds and without bound once
// the node is cut off. This file keeps clients from noticing the first and from being
// trapped by the second; see route.View.

// How long a request waits for current metadata. During an election of the controller an
// old description is better than none, while "no such topic" makes clients give up.
const (
	describeWait = 500 * time.Millisecond
	unknownWait  = 2 * time.Second
)

// describing has the keys that report metadata. They show every change that was
// acknowledged before, through whichever node.
var describing = map[kmsg.Key]bool{
	kmsg.Metadata: true, kmsg.DescribeACLs: true, kmsg.DescribeConfigs: true, kmsg.ListPartitionReassignments: true,
	kmsg.DescribeClientQuotas: true, kmsg.DescribeUserSCRAMCredentials: true, kmsg.DescribeCluster: true,
	kmsg.ListConfigResources: true, kmsg.DescribeTopicPartitions: true,
}

// freshness is what a request has done to get current metadata and partitions.
type freshness struct {
	waited  time.Duration // the longest wait for the metadata that has failed
	current bool          // the metadata is no older than the request
	synced  bool          // the request has waited for the partitions to follow the metadata
}

// newConnection is how long a connection counts as a client's fresh choice of a node.
const newConnection = 2 * time.Second

// checkStaleness runs before a handler. An error closes the connection.
//
// Many clients keep asking one node for leaders and coordinators as long as it answers. A
// node that is cut off hangs up on them, so that they try the others. It does answer a new
// connection, whose client may have found nobody else.
func checkStaleness(ctx context.Context, c *call) error {
	if c.opts.View.Alone() {
		return nil
	}
	key := kmsg.Key(c.key)
	locates := key == kmsg.Metadata || key == kmsg.FindCoordinator
	if locates && c.opts.View.CutOff() && !c.InProcess && time.Since(c.Connected) > newConnection {
		return server.ErrClosed // not worth a log line per client
	}
	if describing[key] {
		refresh(ctx, c, describeWait)
	}
	return nil
}

// refresh reports whether the metadata is as new as the request, waiting for that if
// necessary. A request pays for each length of wait at most once.
func refresh(ctx context.Context, c *call, wait time.Duration) bool {
	if c.opts.View.Alone() {
		return true
	}
	if f := &c.freshness; !f.current && f.waited < wait {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		c.uncharged(func() { f.current, f.waited = c.opts.View.Refresh(ctx) == nil, wait })
	}
	return c.freshness.current
}

// refreshForUnknown is refresh for a request that names something unknown here.
func refreshForUnknown(c *call) bool { return refresh(context.Background(), c, unknownWait) }

// awaitTopic makes sure that a coordinator finds a topic just created through another node.
func awaitTopic(c *call, byID bool, id [16]byte, name string) {
	if !c.opts.View.Alone() {
		_, _ = c.topic(byID, id, name)
	}
}

// awaitPartitions gives the node a moment to open what its metadata says that it leads.
func awaitPartitions(c *call) {
	if c.freshness.synced {
		return
	}
	c.freshness.synced = true
	ctx, cancel := context.WithTimeout(context.Background(), unknownWait)
	defer cancel()
	c.uncharged(func() { c.waitApplied(ctx) })
}

// errInDoubt sends a client to look for a partition's leader again.
var errInDoubt error = meta.Errorf(kerr.NotLeaderForPartition, "this node is cut off from the controller, and another may lead the partition by now")

// inDoubt reports whether another node may have taken a partition over unnoticed.
func (b *Broker) inDoubt(t *meta.Topic, index int32) bool {
	if !b.opts.View.CutOff() {
		return false
	}
	p := b.image().Partition(t.ID, index)
	return p != nil && b.opts.View.InDoubt(p)
}
