package meta

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/kafka/placement"
	"github.com/millrace/millrace/log/internal/meta/field"
)

// DefaultReplicas is the replication factor of internal topics, and by default of new ones, given
// enough nodes.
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

// ReplicationFactor returns how many of the wanted replicas the nodes allow.
func ReplicationFactor(im *Image, wanted int) int { return min(wanted, max(len(hosts(im)), 1)) }

// tagGrowsTo marks a Partition that has fewer replicas than the default, for lack of nodes. Its
// value is that default, as a uvarint. Any move to another number of replicas removes it, so the
// partition grows once, and not against an operator's choice.
const tagGrowsTo = 100

// growsTo returns the value of tagGrowsTo, or 0.
func (r *Partition) growsTo() int {
	n, _ := binary.Uvarint(field.Find(r.Tags, tagGrowsTo))
	return int(n)
}

// growing marks a new partition that has fewer than wanted replicas.
func growing(p *Partition, wanted int) *Partition {
	if len(p.Replicas) < wanted {
		p.Tags = []field.Tag{{Number: tagGrowsTo, Value: binary.AppendUvarint(nil, uint64(wanted))}}
	}
	return p
}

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
// Other topics grow only when all their nodes are there: with two replicas of three, acks=all
// would need both.
func (c *Controller) planMoves() ([]Record, error) {
	c.report.info("reassigning partitions because nodes have joined or are leaving", "nodes", len(hosts(c.image)))
	return dueMoves(c.image)
}

// dueMoves returns the records of planMoves for an image.
func dueMoves(im *Image) ([]Record, error) {
	nodes := hosts(im)
	factor := func(t *Topic, p *Partition) int {
		replicas := p.wanted()
		switch {
		case !t.Internal && p.growsTo() <= len(nodes):
			return max(len(replicas), p.growsTo())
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
		needed = needed || len(wanted) != factor(t, p) || slices.ContainsFunc(wanted, leaving)
	}
	if !needed {
		return nil, nil
	}
	var partitions []placement.Partition
	for t, p := range partitionsOf(im) {
		partitions = append(partitions, placement.Partition{Topic: t.Name, Index: p.Index, Replicas: p.wanted()})
	}
	moves := placement.Resize(nodes, partitions, func(p placement.Partition) int {
		t := im.TopicByName(p.Topic)
		return factor(t, t.Partitions[p.Index])
	})
	// A move that cannot be redirected yet is planned again after the next change.
	_, records, err := reviseEach(im, moves,
		func(m placement.Move) PartitionRef { return PartitionRef{im.TopicByName(m.Topic).ID, m.Index} },
		func(m placement.Move, r *revision) error { return r.retarget(m.Target) })
	return records, err
}
