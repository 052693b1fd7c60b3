package meta

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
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
	// LastKnownLeader is the previous leader while there is none, else -1.
	LastKnownLeader int32
	// Leader is a node of the ISR, or -1.
	Leader int32
	// LeaderEpoch increases whenever a replica becomes the writer, so that (LeaderEpoch,
	// offset) never identifies two records.
	LeaderEpoch int32
	// Epoch is the partition epoch. Every change increases it, which allows compare-and-set.
	Epoch int32
	// UncleanEpoch is the leader epoch that began with the latest unclean election, or 0.
	// Records committed in earlier epochs may be missing from the leader's log.
	UncleanEpoch int32
	// Target lists the replicas after a queued or running move; it is nil without one.
	Target []int32
	// Adding lists the members of Replicas that the move has added so far.
	Adding []int32
	// Fresh marks a partition that has changed before it was opened.
	Fresh bool
	Tags  []field.Tag
}

// Opened reports whether a leader has created the partition's files, after which missing
// files mean data loss. Until then a partition is at epoch 0 or Fresh. A node that registers
// unfenced must first create the partitions that it leads: the registration marks them.
func (r *Partition) Opened() bool { return r.Epoch > 0 && !r.Fresh }

// Nodes returns the node ids of Replicas.
func (r *Partition) Nodes() []int32 {
	nodes := make([]int32, len(r.Replicas))
	for i, replica := range r.Replicas {
		nodes[i] = replica.NodeID
	}
	return nodes
}

// HasReplica reports whether a node is among Replicas.
func (r *Partition) HasReplica(node int32) bool {
	return slices.ContainsFunc(r.Replicas, func(x Replica) bool { return x.NodeID == node })
}

// Complete reports whether a node is in the ISR or the ELR, and so may be elected.
func (r *Partition) Complete(node int32) bool {
	return slices.Contains(r.ISR, node) || slices.Contains(r.ELR, node)
}

func (r *Partition) lastComplete(node int32) bool {
	return r.Complete(node) && len(r.ISR)+len(r.ELR) == 1
}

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

func (r *Partition) extended() bool {
	return r.UncleanEpoch != 0 || len(r.Target) > 0 || len(r.Adding) > 0 || r.Fresh
}

func (r *Partition) encode(e *field.Encoder) {
	e.ID(r.Topic)
	e.Varint(int64(r.Index))
	field.EncodeList(e, r.Replicas, func(x Replica) { e.Varint(int64(x.NodeID)); e.ID(x.Directory) })
	e.Int32s(r.ISR)
	e.Int32s(r.ELR)
	e.Varint(int64(r.LastKnownLeader))
	e.Varint(int64(r.Leader))
	e.Varint(int64(r.LeaderEpoch))
	e.Varint(int64(r.Epoch))
	if r.extended() {
		e.Varint(int64(r.UncleanEpoch))
		e.Int32s(r.Target)
		e.Int32s(r.Adding)
		e.Bool(r.Fresh)
	}
	e.Tags(r.Tags)
}

func (r *Partition) decode(d *field.Decoder) {
	r.Topic = d.ID()
	r.Index = int32(d.Ranged(0, maxPartitionIndex))
	r.Replicas = field.DecodeList(d, 17, func() Replica { return Replica{NodeID: d.Int32(), Directory: d.ID()} })
	r.ISR = d.Int32s()
	r.ELR = d.Int32s()
	r.LastKnownLeader = d.Int32()
	r.Leader = d.Int32()
	r.LeaderEpoch = d.Int32()
	r.Epoch = d.Int32()
	if d.Extended {
		r.UncleanEpoch = d.Int32()
		r.Target = d.Int32s()
		r.Adding = d.Int32s()
		r.Fresh = d.Bool()
	}
	r.Tags = d.Tags()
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

// find returns the partition, or an *Error.
func (ref PartitionRef) find(im *Image) (*Partition, error) {
	if p := im.Partition(ref.Topic, ref.Index); p != nil {
		return p, nil
	}
	return nil, Errorf(kerr.UnknownTopicOrPartition, "no partition %d of topic %s", ref.Index, ref.Topic)
}
