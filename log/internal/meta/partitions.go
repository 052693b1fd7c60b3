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
	// ISR lists the in-sync replicas, which have every committed record, in ascending order.
	ISR []int32
	// ELR lists the eligible leader replicas (KIP-966) in ascending order. They left the ISR
	// while it was at its minimum, so they have every committed record unless they crash.
	ELR []int32
	// LastKnownLeader is the last leader before the ISR and ELR became empty, or -1.
	LastKnownLeader int32
	// Leader is a node of the ISR, or -1.
	Leader int32
	// LeaderEpoch increases whenever a replica becomes the writer, so that (LeaderEpoch,
	// offset) never identifies two records.
	LeaderEpoch int32
	// Epoch is the partition epoch. Every change increases it, which allows compare-and-set.
	Epoch int32
	Tags  []Tag
}

// Opened reports whether a node has created the partition's files, after which missing
// files mean data loss. A new partition stays at epoch 0 until then. A starting node
// creates all partitions of epoch 0 before its registration bumps their epochs.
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
		return fmt.Errorf("%w: partition %d of topic %s is out of range", ErrInvalidRecord, r.Index, r.Topic)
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

// rejoin returns a partition's state after broker b has restarted, or nil if it is unchanged.
//
// After an unclean shutdown, a broker that acknowledges before syncing may have lost
// acknowledged records. It leaves the ISR unless it is the only member (KIP-966).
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

// electLeader picks a leader from the ISR if node was the leader or the partition has none. It
// bumps the leader epoch even if the same node wins, since its log may now be shorter.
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
			return Errorf(kerr.IneligibleReplica, "node %d is not a replica or is listed twice", n)
		}
	}
	return nil
}

// eligible returns the ELR after an ISR change. A replica that leaves stays eligible
// while the ISR is below its minimum, because nothing more can be committed.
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

// decide bumps the partitions that are still at epoch 0.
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
