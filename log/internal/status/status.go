// Package status puts together what an operator is shown of a cluster. It only observes:
// nothing that decides depends on it.
package status

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/peer"
)

// methodReport asks a node for its Report.
const methodReport = "status.report"

// askTimeout is how long another node may take before it is shown as not answering.
const askTimeout = 3 * time.Second

// Report is what a node says about itself.
type Report struct {
	// Starting is set until the node is open.
	Starting                      bool
	DiskUsedBytes, DiskTotalBytes int64
	// BacklogBytes is what its replicas still have to copy.
	BacklogBytes int64
	// DamagedReplicas have batches that await a repair, since a Unix time if that is not 0.
	DamagedReplicas int
	DamagedSinceMs  int64
	// Faults are the reasons why it cannot do all its work.
	Faults []string
	Tier   clusterapi.TierFaults
	// Filling is nil while its disk has ample room.
	Filling *clusterapi.FillingDisk
	// TierStore names its tier, if that has passed the last check.
	TierStore string
	// Backup is complete only on the controller.
	Backup *clusterapi.Backup
	// CutOff is set while it has no contact with a controller.
	CutOff bool
	// Silent lists the nodes that it does not reach.
	Silent []Silence
	// Ages is added by the Observer.
	Ages Ages
}

// Network carries calls between nodes, as route.Links does.
type Network interface {
	Handle(method string, h peer.Handler)
	Call(ctx context.Context, to int32, method string, request []byte) ([]byte, error)
}

// Observer describes the cluster from one node. It is safe for concurrent use.
//
// Asking the controller is not enough: there may be none, and it notices a dead node only after
// seconds, in which a rolling restart would stop the next one. So an Observer has three sources:
//
//  1. the local metadata, for members and partitions;
//  2. every node, asked now, for whether it runs and what it lacks;
//  3. the controller, if one answers, for how long a node has been silent and how full it was.
type Observer struct {
	node    int32
	meta    *host.Meta
	address string
	peers   Network // nil on a lone node
	report  func(context.Context) Report
	history history
}

// NewObserver returns a node's Observer, and starts answering the other nodes' with report,
// which must return promptly. address is that of the node listener, if there is one.
func NewObserver(node int32, m *host.Meta, address string, peers Network, report func(context.Context) Report) *Observer {
	o := &Observer{node: node, meta: m, address: address, peers: peers}
	o.report = func(ctx context.Context) Report {
		r := report(ctx)
		r.Ages = o.history.ages(time.Now())
		return r
	}
	if peers != nil {
		peers.Handle(methodReport, func(ctx context.Context, _ int32, _ []byte) ([]byte, error) { return json.Marshal(o.report(ctx)) })
	}
	return o
}

// Status returns the state of the cluster within askTimeout.
func (o *Observer) Status(ctx context.Context) clusterapi.Status {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s := clusterapi.Status{From: o.node, Controller: -1}
	var heartbeats []meta.NodeStatus
	var asking sync.WaitGroup
	asked := time.Now()
	asking.Go(func() { s.Controller, heartbeats = o.askController(ctx) })
	reports := o.askNodes(ctx)
	asking.Wait()

	im := o.meta.Image()
	if im.Feature(meta.FeatureVersion) < meta.ClusterLevel {
		s.NeedsLevel = meta.ClusterLevel
	}
	if a := im.Authority(); a != nil {
		s.Rotating = a.AlsoTrusted() != nil
	}
	s.DefaultReplicas = meta.ReplicationFactor(im, o.meta.DefaultReplicas())
	s.Nodes, s.Replication = o.members(im), Count(im, func(*meta.Partition) bool { return true })
	q := o.meta.Quorum()
	for _, m := range q.Members {
		if n := s.Node(m.NodeID); n != nil {
			n.Voter = m.Voter
		} else if im.Retired(m.NodeID) && (m.Voter || slices.Contains(q.Outgoing, m.Directory.RaftID())) {
			s.RetiredVoters = append(s.RetiredVoters, m.NodeID)
		}
	}
	for _, h := range heartbeats {
		if n := s.Node(h.NodeID); n != nil {
			n.SilenceMs = h.Silence.Milliseconds()
			n.DiskUsedBytes = h.Health.DiskUsedBytes
			n.DiskTotalBytes = h.Health.DiskTotalBytes
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		describe(n, im.Broker(n.ID), reports[n.ID])
	}
	s.Backup = cmp.Or(reports[s.Controller], reports[o.node]).Backup
	countByNode(im, s.Nodes)
	addTimes(&s, reports, asked)
	return s
}

// askController returns the active controller, or -1, and the last heartbeats that it got. If
// there is one, the local metadata is then up to date.
func (o *Observer) askController(ctx context.Context) (int32, []meta.NodeStatus) {
	if o.peers == nil {
		return o.node, nil
	}
	if o.meta.Quorum().LeaderNode < 0 || o.meta.Barrier(ctx) != nil {
		return -1, nil
	}
	heartbeats, err := host.Ask[[]meta.NodeStatus](ctx, o.meta, meta.DescribeNodes{})
	if err != nil {
		return -1, nil
	}
	return o.meta.Quorum().LeaderNode, heartbeats
}

// askNodes returns the reports of the nodes that answer.
func (o *Observer) askNodes(ctx context.Context) map[int32]*Report {
	var others []int32
	for n := range o.meta.Image().Nodes() {
		if n.NodeID != o.node {
			others = append(others, n.NodeID)
		}
	}
	own := o.report(ctx) // now, or its ages would include the wait for the others
	reports := Gather[Report](ctx, o.peers, others, methodReport, nil)
	reports[o.node] = &own
	return reports
}

// Gather calls a method on several nodes at once, and returns the JSON responses that arrive
// before ctx ends.
func Gather[T any](ctx context.Context, peers Network, nodes []int32, method string, request []byte) map[int32]*T {
	var mu sync.Mutex
	all := map[int32]*T{}
	var asking sync.WaitGroup
	for _, node := range nodes {
		asking.Go(func() {
			var response T
			if text, err := peers.Call(ctx, node, method, request); err == nil && json.Unmarshal(text, &response) == nil {
				mu.Lock()
				defer mu.Unlock()
				all[node] = &response
			}
		})
	}
	asking.Wait()
	return all
}

// members returns the ids and addresses of the nodes. The metadata has none before the first
// invitation.
func (o *Observer) members(im *meta.Image) []clusterapi.Node {
	var nodes []clusterapi.Node
	for n := range im.Nodes() {
		nodes = append(nodes, clusterapi.Node{ID: n.NodeID, Address: n.Address})
	}
	if len(nodes) == 0 {
		nodes = append(nodes, clusterapi.Node{ID: o.node, Address: o.address, Voter: true})
	}
	return nodes
}

// describe adds a node's registration and its report. Either may be nil.
func describe(n *clusterapi.Node, b *meta.Broker, r *Report) {
	switch {
	case b == nil:
		n.State = clusterapi.Joining
		return
	case r == nil && (b.Fenced || b.Draining):
		n.State = clusterapi.Down
	case r == nil:
		n.State = clusterapi.Unreachable
	case b.Draining:
		n.State = clusterapi.Stopping
	case b.Fenced && r.CutOff:
		n.State = clusterapi.CutOff
	case b.Fenced || r.Starting:
		n.State = clusterapi.Starting
	default:
		n.State = clusterapi.Up
	}
	n.Rack, n.Retiring = b.Rack, b.Retiring
	if r != nil {
		n.DiskUsedBytes = r.DiskUsedBytes
		n.DiskTotalBytes = r.DiskTotalBytes
		n.BacklogBytes = r.BacklogBytes
		n.Faults, n.Filling = r.Faults, r.Filling
		n.Tier, n.TierStore = r.Tier, r.TierStore
		n.DamagedReplicas = r.DamagedReplicas
		if r.DamagedSinceMs != 0 {
			n.DamagedSince = time.UnixMilli(r.DamagedSinceMs)
		}
	}
	switch {
	case n.State != clusterapi.Up:
	case b.Impaired:
		n.Faults = append(n.Faults, "it leads only what no other node can, because its disk or its metadata does not keep up")
	case b.Skewed:
		n.Faults = append(n.Faults, "it leads only what no other node can, because its clock is wrong")
	}
}

// Count sums up the replication of the partitions that chosen accepts.
func Count(im *meta.Image, chosen func(*meta.Partition) bool) clusterapi.Replication {
	var r clusterapi.Replication
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			if chosen(p) {
				count(&r, p, t.MinInSync(p))
			}
		}
	}
	return r
}

func count(r *clusterapi.Replication, p *meta.Partition, minInSync int) {
	r.Partitions++
	if p.Target != nil {
		r.Reassigning++
	}
	if p.Leader < 0 {
		r.Offline++
		return
	}
	if p.Leader != p.Replicas[0].NodeID {
		r.NotPreferred++
	}
	switch {
	case len(p.ISR) < minInSync:
		r.UnderMinISR++
	case len(p.ISR) == minInSync:
		r.AtMinISR++
	}
	short := clusterapi.Shortfall{InSync: len(p.ISR), Replicas: len(p.Replicas) - len(p.Adding)}
	if short.InSync >= short.Replicas {
		return
	}
	r.UnderReplicated++
	i, found := slices.BinarySearchFunc(r.Shortfalls, short, func(a, b clusterapi.Shortfall) int {
		return cmp.Or(a.InSync-b.InSync, a.Replicas-b.Replicas)
	})
	if !found {
		r.Shortfalls = slices.Insert(r.Shortfalls, i, short)
	}
	r.Shortfalls[i].Partitions++
}

// countByNode counts each node's leaders and replicas.
func countByNode(im *meta.Image, nodes []clusterapi.Node) {
	byID := map[int32]*clusterapi.Node{}
	for i := range nodes {
		byID[nodes[i].ID] = &nodes[i]
	}
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			for _, r := range p.Replicas {
				n := byID[r.NodeID]
				if n == nil { // retired as dead, and not yet replaced
					continue
				}
				n.Replicas++
				if p.Leader == n.ID {
					n.Leads++
				} else if !slices.Contains(p.ISR, n.ID) {
					n.OutOfSync++
				}
			}
		}
	}
}
