package meta

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Partition is the whole state of a partition; a later one replaces it.
type Partition struct {
	Topic ID
	Index int32
	// Replicas are in order of preference: the first is the preferred leader.
	Replicas []Replica
	// ISR are the nodes that have everything that is committed (Kafka's in-sync
	// replicas), rising.
	ISR []int32
	// ELR are the nodes that left the ISR while it was at its minimum and so still
	// have everything committed, unless they crash (KIP-966), rising.
	ELR []int32
	// LastKnownLeader is who led before the ISR and ELR were empty, or -1.
	LastKnownLeader int32
	// Leader is a node of the ISR, or -1.
	Leader int32
	// LeaderEpoch rises whenever a replica becomes the writer, so that (LeaderEpoch,
	// offset) never names two records.
	LeaderEpoch int32
	// Epoch rises with every change of this partition. It is what a change is
	// compared against.
	Epoch int32
	Tags  []Tag
}

// Opened reports whether a node has opened the partition and so made its files: after
// that, they are missing if they are not there. A new partition has epoch 0, which rises
// when that has happened; a node that starts makes those of epoch 0 before its
// registration raises them.
func (r *Partition) Opened() bool { return r.Epoch > 0 }

// Replica is a copy of a partition in one data directory.
type Replica struct {
	NodeID    int32
	Directory ID
}

// TypePartition identifies Partition in the log.
const TypePartition RecordType = 6

func init() { registerRecord(func() Record { return new(Partition) }) }

// Type implements Record.
func (*Partition) Type() RecordType { return TypePartition }

func (r *Partition) encode(e *encoder) {
	e.id(r.Topic)
	e.varint(int64(r.Index))
	encodeList(e, r.Replicas, func(x Replica) { e.varint(int64(x.NodeID)); e.id(x.Directory) })
	e.int32s(r.ISR)
	e.int32s(r.ELR)
	e.varint(int64(r.LastKnownLeader))
	e.varint(int64(r.Leader))
	e.varint(int64(r.LeaderEpoch))
	e.varint(int64(r.Epoch))
	e.tags(r.Tags)
}

func (r *Partition) decode(d *decoder) {
	r.Topic = d.id()
	r.Index = int32(d.ranged(0, maxPartitionIndex))
	r.Replicas = decodeList(d, 17, func() Replica { return Replica{NodeID: d.int32(), Directory: d.id()} })
	r.ISR = d.int32s()
	r.ELR = d.int32s()
	r.LastKnownLeader = d.int32()
	r.Leader = d.int32()
	r.LeaderEpoch = d.int32()
	r.Epoch = d.int32()
	r.Tags = d.tags()
}

// maxPartitionIndex bounds the partitions of one topic.
const maxPartitionIndex = 1<<20 - 1

func (r *Partition) apply(b *batch) error {
	t := b.topic(r.Topic)
	switch {
	case t == nil || int(r.Index) > len(t.Partitions):
		return fmt.Errorf("%w: partition %d of topic %s has no place", ErrInvalidRecord, r.Index, r.Topic)
	case int(r.Index) == len(t.Partitions):
		t.Partitions = append(t.Partitions, r)
		b.partitions++
		return nil
	}
	old := t.Partitions[r.Index]
	if r.Epoch <= old.Epoch || r.LeaderEpoch < old.LeaderEpoch {
		return fmt.Errorf("%w: partition %s/%d goes from epoch %d, leader epoch %d back to %d, %d", ErrInvalidRecord,
			t.Name, r.Index, old.Epoch, old.LeaderEpoch, r.Epoch, r.LeaderEpoch)
	}
	t.Partitions[r.Index] = r
	return nil
}

// rejoin is the state of a partition after a node that may hold a copy of it has
// started again, or nil if it does not change.
//
// A node that did not stop in order and does not sync before it acknowledges may
// have lost the end of what it acknowledged: if others are in sync, it is so no
// longer (KIP-966). A copy that is the only one stays what it is.
func rejoin(p *Partition, old, b *Broker) *Partition {
	if !slices.ContainsFunc(p.Replicas, func(r Replica) bool { return r.NodeID == b.NodeID && r.Directory == b.Directory }) {
		return nil
	}
	next := *p
	clean := old != nil && (b.PreviousEpoch == old.Epoch || old.SyncPolicy == "always")
	if !clean && len(p.ISR) > 1 {
		next.ISR = without(p.ISR, b.NodeID)
	}
	if !clean {
		next.ELR = without(p.ELR, b.NodeID)
	}
	electLeader(&next, b.NodeID)
	if next.LeaderEpoch == p.LeaderEpoch && len(next.ISR) == len(p.ISR) && len(next.ELR) == len(p.ELR) {
		return nil
	}
	next.Epoch++
	return &next
}

// electLeader gives a partition that the node led, or that nobody leads, a leader
// of the ISR, and a new leader epoch even if that is the same node: it is a new
// writer, with a log that may be shorter than the one before.
func electLeader(p *Partition, node int32) {
	if p.Leader != node && p.Leader != -1 {
		return
	}
	leader := int32(-1)
	for _, r := range p.Replicas {
		if slices.Contains(p.ISR, r.NodeID) {
			leader = r.NodeID
			break
		}
	}
	if slices.Contains(p.ISR, node) {
		leader = node
	}
	p.Leader = leader
	p.LeaderEpoch++
}

func without(nodes []int32, node int32) []int32 {
	return slices.DeleteFunc(slices.Clone(nodes), func(n int32) bool { return n == node })
}

// alterPartition decides on a change of the ISR.
func (req AlterPartition) decide(c *Controller) (any, []Record, error) {
	p := c.image.Partition(req.Topic, req.Index)
	if err := c.checkAlteration(req, p); err != nil {
		return nil, nil, err
	}
	next := *p
	next.ISR = slices.Sorted(slices.Values(req.ISR))
	next.ELR = eligible(p, next.ISR, c.image.Topic(req.Topic).MinInSync(p))
	next.Epoch++
	return &next, []Record{&next}, nil
}

func (c *Controller) checkAlteration(req AlterPartition, p *Partition) error {
	if err := c.checkBrokerEpoch(req.NodeID, req.BrokerEpoch); err != nil {
		return err
	}
	switch {
	case p == nil:
		return Errorf(kerr.UnknownTopicID, "no partition %d of topic %s", req.Index, req.Topic)
	case p.Leader != req.NodeID || p.LeaderEpoch != req.LeaderEpoch:
		return Errorf(kerr.FencedLeaderEpoch, "node %d leads it in epoch %d, not node %d in %d", p.Leader, p.LeaderEpoch, req.NodeID, req.LeaderEpoch)
	case p.Epoch != req.PartitionEpoch:
		return Errorf(kerr.InvalidUpdateVersion, "the partition is at epoch %d, not %d", p.Epoch, req.PartitionEpoch)
	case !slices.Contains(req.ISR, req.NodeID):
		return Errorf(kerr.InvalidRequest, "an ISR without its leader %d", req.NodeID)
	}
	for i, n := range req.ISR {
		known := slices.ContainsFunc(p.Replicas, func(r Replica) bool {
			b := c.image.Broker(n)
			return r.NodeID == n && b != nil && b.Directory == r.Directory
		})
		if !known || slices.Contains(req.ISR[:i], n) {
			return Errorf(kerr.IneligibleReplica, "node %d is no replica, or is given twice", n)
		}
	}
	return nil
}

// eligible is the ELR after a change of the ISR: who leaves while too few are left
// stays eligible, because nothing more is committed without it.
func eligible(p *Partition, isr []int32, minInSync int) []int32 {
	if len(isr) >= minInSync {
		return nil
	}
	var elr []int32
	for _, n := range slices.Concat(p.ELR, p.ISR) {
		if !slices.Contains(isr, n) && !slices.Contains(elr, n) {
			elr = append(elr, n)
		}
	}
	slices.Sort(elr)
	return elr
}

// markOpened raises the epoch of partitions that have their first.
func (req MarkOpened) decide(c *Controller) (any, []Record, error) {
	if err := c.checkBrokerEpoch(req.NodeID, req.BrokerEpoch); err != nil {
		return nil, nil, err
	}
	var records []Record
	for _, ref := range req.Partitions {
		if p := c.image.Partition(ref.Topic, ref.Index); p != nil && !p.Opened() {
			next := *p
			next.Epoch++
			records = append(records, &next)
		}
	}
	return nil, records, nil
}
