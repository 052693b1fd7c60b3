package log

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/heartbeat"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// reliefTimeout is how long a stopping node waits for other replicas to catch up. The rest of
// heartbeat.DrainTimeout is for handing over.
const reliefTimeout = heartbeat.DrainTimeout - 3*time.Second

// handOver gives the node's partitions to other nodes while it still serves clients, which so
// learn the new leaders from its answers. Then it ends the heartbeats.
func (n *Node) handOver(ctx context.Context) {
	if n.heartbeats == nil {
		return
	}
	defer n.heartbeats.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, heartbeat.DrainTimeout, errors.New("the controller does not answer"))
	defer cancel()
	if n.opened.Load() {
		n.awaitRelief(ctx)
	}
	if err := n.heartbeats.Drain(ctx); err != nil {
		n.opts.Logger.Warn("shutting down without handing over partitions", "reason", err)
	}
}

// awaitRelief keeps the node in service while partitions need it for min.insync.replicas, and
// another replica of theirs is catching up. It does not wait for nodes that are down: a whole
// cluster must stop promptly.
func (n *Node) awaitRelief(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reliefTimeout)
	defer cancel()
	logger := n.opts.Logger
	// Without a controller no replica can join an ISR.
	for first := true; n.failed.Load() == nil && !n.view.CutOff() && n.meta.Quorum().CheckMajority() == nil; first = false {
		if first {
			n.refreshImage(ctx)
		}
		needs := needsOf(n.meta.Image(), n.opts.NodeID, n.meta.Quorum())
		if needs.relievable == 0 || ctx.Err() != nil {
			if needs.partitions > 0 {
				logger.Warn("stopping although partitions need this node for min.insync.replicas: they refuse acks=all until another replica is in sync",
					"partitions", needs.partitions, "first", needs.first)
			}
			return
		}
		if first {
			logger.Warn("delaying the shutdown: partitions need this node for min.insync.replicas until another replica has caught up",
				"partitions", needs.relievable, "at_most", reliefTimeout)
		}
		_ = wait.For(ctx, readyPoll)
	}
}

// refreshImage catches up with the controller, so that a node that has only just started is not taken for one that is down.
func (n *Node) refreshImage(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = n.meta.Barrier(ctx) // the image at hand must do then
}

// needs sums up the partitions that have too few in-sync replicas without a node.
type needs struct {
	partitions int
	first      string // names one of them
	relievable int    // those with a replica outside the ISR whose node runs
}

func needsOf(im *meta.Image, node int32, q quorum.Quorum) (s needs) {
	running := map[int32]bool{}
	for b := range im.Brokers() {
		starting := b.Fenced && slices.ContainsFunc(q.Members, func(m quorum.MemberStatus) bool { return m.NodeID == b.NodeID && m.Reachable })
		running[b.NodeID] = b.Eligible() || starting
	}
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			// A partition with one replica is meant to stop with its node.
			if len(p.Replicas) == 1 || !slices.Contains(p.ISR, node) || len(p.ISR) > t.MinInSync(p) {
				continue
			}
			s.partitions++
			if s.first == "" {
				s.first = fmt.Sprintf("%s/%d", t.Name, p.Index)
			}
			if slices.ContainsFunc(p.Replicas, func(r meta.Replica) bool { return running[r.NodeID] && !slices.Contains(p.ISR, r.NodeID) }) {
				s.relievable++
			}
		}
	}
	return s
}
