package log

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// readyPoll is how often a node that has never been ready checks by itself.
const readyPoll = 100 * time.Millisecond

// Ready returns nil if the node serves, and another node may be restarted. Otherwise it lists
// all obstacles. A node that is not ready may still serve many requests.
//
// A failed disk or listener, no majority of the voters and being fenced are always obstacles.
// Until it has been ready once, a node also waits for a controller, for its coordinators to
// load, and for its replicas to catch up where they have a leader. Later these are no
// obstacles: they follow from another node's failure, which must not make the remaining nodes
// unready, or a load balancer would drop them all.
func (n *Node) Ready() error {
	im, starting := n.meta.Image(), !n.wasReady.Load()
	obstacles := n.failures()
	if q := n.meta.Quorum(); starting || q.Stalled || q.CheckMajority() != nil || n.view.CutOff() {
		obstacles = append(obstacles, q.Err())
	}
	if b := im.Broker(n.opts.NodeID); b == nil {
		obstacles = append(obstacles, errors.New("this node is retired"))
	} else if b.Fenced {
		obstacles = append(obstacles, errors.New("this node is fenced: it leads nothing until the controller gets its heartbeats"))
	}
	if starting {
		obstacles = append(append(obstacles, n.loadingCoordinators()...), n.catchingUp(im))
	}
	err := errors.Join(obstacles...)
	if err == nil {
		n.wasReady.Store(true)
	}
	return err
}

// awaitReady returns once the node has been ready, so that Ready does not depend on how often
// it is called.
func (n *Node) awaitReady(ctx context.Context) {
	for n.Ready() != nil && wait.For(ctx, readyPoll) == nil {
	}
}

// failures returns what has stopped working on this node.
func (n *Node) failures() (faults []error) {
	if n.closing.Load() {
		faults = append(faults, ErrClosed)
	}
	if err := n.disk.Err(); err != nil {
		faults = append(faults, fmt.Errorf("the disk has failed: %w", err))
	}
	if addr := n.failedAddr.Load(); addr != nil {
		faults = append(faults, fmt.Errorf("the listener at %s has failed", *addr))
	}
	return faults
}

// loader is a named coordinator that reports its loading progress.
type loader struct {
	name string
	loads
}

type loads interface{ Loading() (loading, led int) }

func (n *Node) coordinators() []loader { return []loader{{"group", n.groups}, {"transaction", n.txns}} }

func (n *Node) loadingCoordinators() (faults []error) {
	doing := "reading their logs"
	if n.peers != nil {
		doing += ", or waiting for enough in-sync replicas of them"
	}
	for _, c := range n.coordinators() {
		if loading, led := c.Loading(); loading > 0 {
			faults = append(faults, fmt.Errorf("%d of %d %s coordinators are %s", loading, led, c.name, doing))
		}
	}
	return faults
}

// catchingUp returns an error while partitions wait for this node's copy. It names no topic,
// because /readyz needs no login.
func (n *Node) catchingUp(im *meta.Image) error {
	if n.peers == nil {
		return nil
	}
	if id, ok := n.membership.member.Replacing(im); ok {
		return fmt.Errorf("this node has yet to take over the replicas of node %d, which had its address", id)
	}
	var leaders []int32
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			if awaitsCopy(im, p, n.opts.NodeID) {
				leaders = append(leaders, p.Leader)
			}
		}
	}
	if len(leaders) == 0 {
		return nil
	}
	slices.Sort(leaders)
	return fmt.Errorf("%d of this node's replicas have yet to catch up with their leaders on the nodes %v: about %d bytes are left to copy",
		len(leaders), slices.Compact(leaders), n.replicas.Stats().BacklogBytes)
}

// awaitsCopy reports whether a partition is short of in-sync replicas, and node can mend that by
// copying. A move between nodes that are all in sync is no shortage.
func awaitsCopy(im *meta.Image, p *meta.Partition, node int32) bool {
	switch {
	case slices.Contains(p.ISR, node):
		return false
	case !im.Broker(p.Leader).Eligible() && !im.Broker(node).Eligible(), p.Leader < 0:
		return false // if all disks are full, clients must get in to delete something
	case p.Target == nil:
		return p.HasReplica(node)
	}
	// A queued move may never start while one of its nodes is away.
	due := slices.Contains(p.Target, node) && !slices.ContainsFunc(p.Target, func(id int32) bool { return !im.Broker(id).Eligible() })
	return (p.HasReplica(node) || due) && len(p.ISR) < len(p.Target)
}
