package log

import (
	"errors"
	"fmt"
)

// Ready returns nil if the node can serve every request. Otherwise it lists all obstacles:
// a failed disk or listener, loading coordinators, no majority of the voters, being fenced.
// A node that is not ready may still serve many requests.
//
// Replicas that are out of sync are no obstacle: one node's failure must not make the others
// unready, or a load balancer would drop them all.
func (n *Node) Ready() error {
	faults := append(n.localObstacles(), n.meta.Quorum().Err())
	if b := n.meta.Image().Broker(n.opts.NodeID); b == nil {
		faults = append(faults, errors.New("this node is retired"))
	} else if b.Fenced {
		faults = append(faults, errors.New("this node is fenced: it leads nothing until the controller gets its heartbeats"))
	}
	return errors.Join(faults...)
}

// localObstacles returns the obstacles to readiness that other nodes cannot see.
func (n *Node) localObstacles() (faults []error) {
	if n.closing.Load() {
		faults = append(faults, ErrClosed)
	}
	if err := n.disk.Err(); err != nil {
		faults = append(faults, fmt.Errorf("the disk has failed: %w", err))
	}
	doing := "reading their logs"
	if n.peers != nil {
		doing += ", or waiting for enough in-sync replicas of them"
	}
	for _, c := range n.coordinators() {
		if loading, led := c.Loading(); loading > 0 {
			faults = append(faults, fmt.Errorf("%d of %d %s coordinators are %s", loading, led, c.name, doing))
		}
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
