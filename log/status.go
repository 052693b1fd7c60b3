package log

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/status"
)

// stuckSync is how long a sync may run before cluster info reports it.
const stuckSync = 5 * time.Second

// operator is the node as the cluster commands see it. It implements broker.Operator.
type operator struct {
	*status.Observer
	node *Node
}

func newOperator(n *Node) operator {
	o := operator{node: n}
	o.Observer = status.NewObserver(n.opts.NodeID, n.meta, n.peers, o.report)
	return o
}

// Invite implements broker.Operator.
func (o operator) Invite(ctx context.Context) (string, error) { return o.node.Invite(ctx) }

// report adds to the node's obstacles the faults with which it still counts as ready.
func (o operator) report() status.Report {
	n := o.node
	disk := n.disk.Health()
	r := status.Report{DiskUsedBytes: disk.UsedBytes, DiskTotalBytes: disk.TotalBytes}
	if !n.opened.Load() {
		r.Starting = true
		return r
	}
	faults := n.localObstacles()
	replicas := n.replicas.Stats()
	r.BacklogBytes = replicas.BacklogBytes
	if replicas.OutOfService > 0 {
		faults = append(faults, fmt.Errorf("%d of its replicas are out of service: its log says which and why", replicas.OutOfService))
	}
	if disk.Full {
		faults = append(faults, errors.New("its disk is full: delete topics, shorten their retention, or grow the disk"))
	}
	if disk.LongestSync >= stuckSync {
		faults = append(faults, fmt.Errorf("a write has not returned for %v: check the disk", disk.LongestSync.Round(time.Second)))
	}
	if n.heartbeats != nil {
		if offset := n.heartbeats.Status().ClockOffset.Abs(); offset > meta.MaxClockOffset {
			faults = append(faults, fmt.Errorf("its clock is %v off, so it deletes nothing by age: synchronize the clocks", offset.Round(time.Second)))
		}
	}
	for _, err := range faults {
		r.Faults = append(r.Faults, err.Error())
	}
	return r
}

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
