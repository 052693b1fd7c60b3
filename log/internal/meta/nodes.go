package meta

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// Node is a member of the cluster. The quorum's leader makes raft's configuration follow these
// records; see package quorum. A node that has never invited another has none.
type Node struct {
	NodeID int32
	// Directory never changes: a machine with a new disk joins as a new node.
	Directory ID
	// Address is the host:port at which other nodes reach it.
	Address string
	Tags    []field.Tag
}

// NodeRemoval retires a node for good and drops its broker registration. The node must keep
// running, if it can, until the quorum has moved its vote and refuses its connections.
type NodeRemoval struct {
	NodeID int32
	Tags   []field.Tag
}

// Recovery records that the quorum was rebuilt from one node's log; see raftlog.Recover.
type Recovery struct {
	// Count is the number of recoveries so far.
	Count int32
	// NodeID is the node whose log was used.
	NodeID int32
	// Lost lists the nodes that this or an earlier recovery barred from the quorum. They
	// keep their replica assignments until they are retired.
	Lost []int32
	Tags []field.Tag
}

// The types of the membership records in the log.
const (
	TypeNode        RecordType = 20
	TypeNodeRemoval RecordType = 21
	TypeRecovery    RecordType = 22
)

func init() {
	registerRecord(func() Record { return new(Node) })
	registerRecord(func() Record { return new(NodeRemoval) })
	registerRecord(func() Record { return new(Recovery) })
}

// Type implements Record.
func (*Node) Type() RecordType { return TypeNode }

func (r *Node) encode(e *field.Encoder) {
	e.Varint(int64(r.NodeID))
	e.ID(r.Directory)
	e.Text(r.Address)
	e.Tags(r.Tags)
}

func (r *Node) decode(d *field.Decoder) {
	r.NodeID = d.Int32()
	r.Directory = d.ID()
	r.Address = d.Text()
	r.Tags = d.Tags()
}

func (r *Node) apply(b *batch) error {
	switch {
	case r.NodeID < 1 || r.Directory.RaftID() == 0:
		return fmt.Errorf("%w: node %d with directory %s", ErrInvalidRecord, r.NodeID, r.Directory)
	case b.Retired(r.NodeID):
		return fmt.Errorf("%w: node %d was retired, and ids are not reused", ErrInvalidRecord, r.NodeID)
	case b.Node(r.NodeID) != nil && b.Node(r.NodeID).Directory != r.Directory:
		return fmt.Errorf("%w: node %d belongs to another directory than %s", ErrInvalidRecord, r.NodeID, r.Directory)
	}
	if other := b.roster.ByRaftID(r.Directory.RaftID()); other != nil && other.NodeID != r.NodeID {
		return fmt.Errorf("%w: directory %s belongs to node %d", ErrInvalidRecord, r.Directory, other.NodeID)
	}
	b.roster.nodes = treeSet(b.roster.nodes, r.NodeID, r)
	b.roster.raftIDs = treeSet(b.roster.raftIDs, r.Directory.RaftID(), r)
	return nil
}

// Type implements Record.
func (*NodeRemoval) Type() RecordType { return TypeNodeRemoval }

func (r *NodeRemoval) encode(e *field.Encoder) { e.Varint(int64(r.NodeID)); e.Tags(r.Tags) }
func (r *NodeRemoval) decode(d *field.Decoder) { r.NodeID, r.Tags = d.Int32(), d.Tags() }

func (r *NodeRemoval) apply(b *batch) error {
	b.roster.removals = treeSet(b.roster.removals, r.NodeID, r)
	b.brokers = treeRemove(b.brokers, r.NodeID)
	return nil
}

// Type implements Record.
func (*Recovery) Type() RecordType { return TypeRecovery }

func (r *Recovery) encode(e *field.Encoder) {
	e.Varint(int64(r.Count))
	e.Varint(int64(r.NodeID))
	e.Int32s(r.Lost)
	e.Tags(r.Tags)
}

func (r *Recovery) decode(d *field.Decoder) {
	r.Count = d.Int32()
	r.NodeID = d.Int32()
	r.Lost = d.Int32s()
	r.Tags = d.Tags()
}

func (r *Recovery) apply(b *batch) error {
	b.roster.recovery = r
	return nil
}

// Roster is the part of an Image that lists every node that ever joined. Retired nodes stay,
// because raft must reach them until their vote has moved, and because ids are not reused.
type Roster struct {
	nodes    tree[int32, *Node]
	raftIDs  tree[uint64, *Node] // derived from nodes
	removals tree[int32, *NodeRemoval]
	recovery *Recovery
}

func newRoster() Roster {
	return Roster{nodes: newTree[int32, *Node](cmp.Compare), raftIDs: newTree[uint64, *Node](cmp.Compare),
		removals: newTree[int32, *NodeRemoval](cmp.Compare), recovery: new(Recovery)}
}

// Roster returns every node that ever joined.
func (im *Image) Roster() *Roster { return &im.roster }

// All returns the nodes in id order.
func (r *Roster) All() iter.Seq2[int32, *Node] { return treeAll(r.nodes) }

// Recovery returns the latest recovery, or one with Count 0.
func (r *Roster) Recovery() *Recovery { return r.recovery }

// ByID returns a node, even if it is retired, or nil.
func (r *Roster) ByID(id int32) *Node {
	n, _ := treeGet(r.nodes, id)
	return n
}

// ByRaftID returns the node with a raft id, even if it is retired, or nil.
func (r *Roster) ByRaftID(raftID uint64) *Node {
	n, _ := treeGet(r.raftIDs, raftID)
	return n
}

// Lost reports whether a recovery has barred the node.
func (r *Roster) Lost(node int32) bool { return slices.Contains(r.recovery.Lost, node) }

// appendRecords appends the roster's part of a snapshot.
func (r *Roster) appendRecords(rs []Record) []Record {
	rs = appendValues(rs, r.nodes)
	rs = appendValues(rs, r.removals)
	if r.recovery.Count > 0 {
		rs = append(rs, r.recovery)
	}
	return rs
}

// Node returns a member of the cluster, or nil if it is unknown or retired.
func (im *Image) Node(id int32) *Node {
	if im.Retired(id) {
		return nil
	}
	return im.roster.ByID(id)
}

// Nodes returns the members of the cluster in id order.
func (im *Image) Nodes() iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		for id, n := range treeAll(im.roster.nodes) {
			if !im.Retired(id) && !yield(n) {
				return
			}
		}
	}
}

// Retired reports whether the node was removed from the cluster.
func (im *Image) Retired(id int32) bool {
	_, ok := treeGet(im.roster.removals, id)
	return ok
}

// CountRegistered returns how many nodes have registered as brokers, or were retired.
func (im *Image) CountRegistered() int { return im.brokers.count + im.roster.removals.count }

// NextNodeID returns an id above all that were ever used.
func (im *Image) NextNodeID() int32 {
	return max(highestKey(im.roster.nodes), highestKey(im.roster.removals), highestKey(im.brokers)) + 1
}

func highestKey[V any](t tree[int32, V]) (highest int32) {
	for key := range treeAll(t) {
		highest = key
	}
	return highest
}

// Identify returns the node and directory that have a raft id; the node is -1 if unknown.
func (im *Image) Identify(raftID uint64) (node int32, directory ID) {
	if n := im.roster.ByRaftID(raftID); n != nil {
		return n.NodeID, n.Directory
	}
	for b := range im.Brokers() { // a lone node has no Node record
		if b.Directory.RaftID() == raftID {
			return b.NodeID, b.Directory
		}
	}
	return -1, ID{}
}

// The lost nodes may have committed entries that the survivor never saw. Other survivors, their
// partitions and clients may hold numbers from those entries, so a recovery skips far ahead.
const (
	skippedIndexes     = 1 << 32 // also broker epochs
	skippedEpochs      = 1 << 16 // leader epochs and partition epochs
	skippedProducerIDs = 1 << 40
)

// Recovered returns the image with which a cluster continues from one survivor's log. The lost nodes
// are fenced here: if they were still in an ISR when the survivors start, the survivors would leave it.
func (im *Image) Recovered(survivor int32, lost []int32) (*Image, error) {
	records := []Record{
		&Recovery{Count: im.roster.recovery.Count + 1, NodeID: survivor, Lost: lost},
		&ProducerIDBlock{Next: im.NextProducerID() + skippedProducerIDs},
	}
	for b := range im.Brokers() {
		if slices.Contains(lost, b.NodeID) {
			state := b.state()
			state.Fenced = true
			records = append(records, state)
		}
	}
	im, err := im.Apply(im.Index()+skippedIndexes, records)
	if err != nil {
		return nil, err
	}
	records = nil
	for t, p := range partitionsOf(im) {
		records = appendChange(records, revise(im, t, p, func(r *revision) {
			r.Epoch += skippedEpochs
			r.LeaderEpoch += skippedEpochs
			// The ISR may be out of date, so the next leader may lack committed records.
			r.UncleanEpoch, r.restart = r.LeaderEpoch+1, true
		}))
	}
	return im.Apply(im.Index(), records)
}
