package meta

import (
	"slices"

	"github.com/millrace/millrace/internal/placement"
)

// DefaultReplicas is the replication factor of new and internal topics, given enough nodes.
const DefaultReplicas = 3

// placer places new partitions. It follows the load of the nodes from image to image, so that
// creating a topic does not visit all others.
type placer struct {
	image *Image
	load  placement.Load
}

// place returns the replicas of new partitions. factor is at most len(hosts(im)).
func (p *placer) place(im *Image, partitions, factor int) [][]int32 {
	for was, is := range im.TopicsSince(p.image) {
		eachAssignment(was, p.load.Remove)
		eachAssignment(is, p.load.Add)
	}
	p.image = im
	return placement.Place(hosts(im), p.load, partitions, factor)
}

func eachAssignment(t *Topic, count func([]int32)) {
	if t != nil {
		for _, p := range t.Partitions {
			count(p.wanted())
		}
	}
}

// DefaultReplicationFactor returns the number of replicas of a topic that asks for none.
func DefaultReplicationFactor(im *Image) int { return min(DefaultReplicas, max(len(hosts(im)), 1)) }

// hosts returns the nodes that may get replicas.
func hosts(im *Image) []placement.Node {
	var nodes []placement.Node
	for b := range im.Brokers() {
		if !b.Retiring {
			nodes = append(nodes, placement.Node{ID: b.NodeID, Rack: b.Rack, Down: !b.Eligible()})
		}
	}
	return nodes
}

func replicasOn(im *Image, nodes []int32) []Replica {
	replicas := make([]Replica, len(nodes))
	for i, n := range nodes {
		replicas[i] = Replica{NodeID: n, Directory: im.Broker(n).Directory}
	}
	return replicas
}

// newPartition returns an empty partition. Its ISR has the replicas that are up.
func newPartition(im *Image, t *Topic, index int32, nodes []int32) *Partition {
	p := &Partition{Topic: t.ID, Index: index, Replicas: replicasOn(im, nodes), ISR: sorted(nodes), Leader: nodes[0], LastKnownLeader: -1}
	if next := revise(im, t, p, nil); next != nil {
		return next
	}
	return p
}

// planMoves queues the moves that need no operator: away from nodes that are retiring or were
// removed, and those that give internal topics as many replicas as the cluster's size allows.
func (c *Controller) planMoves() ([]Record, error) {
	c.report.info("reassigning partitions because nodes have joined or are leaving", "nodes", len(hosts(c.image)))
	return dueMoves(c.image)
}

// dueMoves returns the records of planMoves for an image.
func dueMoves(im *Image) ([]Record, error) {
	nodes := hosts(im)
	factor := func(t *Topic, replicas []int32) int {
		switch {
		case !t.Internal:
			return len(replicas)
		case len(nodes) == 2 && len(replicas) >= DefaultReplicas && slices.ContainsFunc(replicas, im.Retired):
			return DefaultReplicas // without the dead replica, one disk would commit; see minInSyncOf
		}
		return min(max(len(replicas), DefaultReplicas), len(nodes))
	}
	leaving := func(n int32) bool { b := im.Broker(n); return b == nil || b.Retiring }
	needed := false
	for t, p := range partitionsOf(im) {
		wanted := p.wanted()
		needed = needed || len(wanted) != factor(t, wanted) || slices.ContainsFunc(wanted, leaving)
	}
	if !needed {
		return nil, nil
	}
	var partitions []placement.Partition
	for t, p := range partitionsOf(im) {
		partitions = append(partitions, placement.Partition{Topic: t.Name, Index: p.Index, Replicas: p.wanted()})
	}
	moves := placement.Resize(nodes, partitions, func(p placement.Partition) int { return factor(im.TopicByName(p.Topic), p.Replicas) })
	// A move that cannot be redirected yet is planned again after the next change.
	_, records, err := reviseEach(im, moves,
		func(m placement.Move) PartitionRef { return PartitionRef{im.TopicByName(m.Topic).ID, m.Index} },
		func(m placement.Move, r *revision) error { return r.retarget(m.Target) })
	return records, err
}
