package log

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/route"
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
	var links status.Network
	if n.links != nil { // a nil pointer is not a nil interface
		links = n.links
	}
	o.Observer = status.NewObserver(n.opts.NodeID, n.meta, n.NodeAddress(), links, o.report)
	return o
}

// Invite implements broker.Operator.
func (o operator) Invite(ctx context.Context) (string, error) { return o.node.Invite(ctx) }

// RotateAuthority implements broker.Operator.
func (o operator) RotateAuthority(ctx context.Context) (string, error) {
	sponsor := o.node.membership.sponsor
	if sponsor == nil {
		return "", meta.Errorf(kerr.InvalidRequest, "there is no authority to rotate: node %d is in no cluster", o.node.opts.NodeID)
	}
	fingerprint, err := sponsor.Rotate(ctx)
	return hex.EncodeToString(fingerprint[:]), err
}

// report lists the faults that other nodes cannot see, also those with which the node is ready.
func (o operator) report(ctx context.Context) status.Report {
	n := o.node
	disk := n.disk.Health()
	r := status.Report{DiskUsedBytes: disk.UsedBytes, DiskTotalBytes: disk.TotalBytes}
	if !n.opened.Load() {
		r.Starting = true
		return r
	}
	faults := append(n.failures(), n.loadingCoordinators()...)
	replicas := n.replicas.Stats()
	r.BacklogBytes = replicas.BacklogBytes
	r.DamagedReplicas = replicas.WithHoles
	r.DamagedSinceMs = replicas.HolesSinceMs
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
	r.CutOff, r.Tier = n.view.CutOff(), n.tierFaults()
	if waits, _ := n.replicas.TierWaiting(); !waits && n.replicas.TierStats().Up {
		r.TierStore = n.opts.Tier.String()
	}
	r.Backup, r.Filling = n.backupStatus(), n.filling.Load()
	for _, o := range n.outages(ctx) {
		r.Silent = append(r.Silent, status.Silence{Node: o.Node, Via: o.Via, For: time.Since(o.Since)})
	}
	for _, err := range faults {
		r.Faults = append(r.Faults, err.Error())
	}
	return r
}

// outages returns the nodes that this one does not reach.
func (n *Node) outages(ctx context.Context) []route.Outage {
	if n.links == nil {
		return nil
	}
	return n.links.Outages(ctx)
}
