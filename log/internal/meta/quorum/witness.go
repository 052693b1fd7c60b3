package quorum

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/field"
	"github.com/millrace/millrace/log/internal/peer"
)

// storedStarts is how many of another node's starts a Witness stores. They only serve to tell
// a copy from the real directory, which part at a recent start.
const storedStarts = 8

// Witness decides which nodes a member talks to. Its evidence is stored in the member's log,
// because a node is most often restored while the whole cluster is down. The zero value is
// ready, and it is safe for concurrent use.
type Witness struct {
	mu         sync.Mutex
	seen       map[int32]sighting
	recoveries int32 // the Recovery.Count that seen belongs to
	changed    bool  // since the last call of Unsaved
}

// sighting is the latest known state of a node's directory.
type sighting struct {
	Stamp
	history History
	// promised is the state at its last vote or entry, which it must never forget.
	promised Stamp
}

// Saw records the state in which a node sent a message, or a sign of life if that is nil.
func (w *Witness) Saw(node int32, h History, saves uint64, message *raftpb.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen == nil {
		w.seen = map[int32]sighting{}
	}
	s, stamp := w.seen[node], Stamp{h.Incarnation(), saves}
	if saves > s.Saves {
		s.Stamp = stamp
		s.history = h
		w.changed = true
	}
	switch message.GetType() {
	case raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgSnap:
		if !message.GetReject() && saves > s.promised.Saves {
			s.promised, w.changed = stamp, true
		}
	}
	w.seen[node] = s
}

// Admit returns nil if a member with this image and quorum may talk to the other node. It
// admits an unknown node, which may have joined while this member was away.
func (w *Witness) Admit(im *meta.Image, q Quorum, other meta.Node, g Greeting) *peer.Rejection {
	id, recovery := other.NodeID, im.Roster().Recovery()
	w.noteRecoveries(max(g.Recoveries, recovery.Count))
	switch known := im.Roster().ByID(id); {
	case g.Recoveries > recovery.Count:
		return nil // the operator has chosen its metadata over this member's
	case g.Recoveries == recovery.Count && g.RecoveredFrom != recovery.NodeID:
		return &peer.Rejection{Reason: fmt.Sprintf("the cluster was recovered twice, from node %d and from node %d: stop one of them, and join its machine with an empty data directory",
			recovery.NodeID, g.RecoveredFrom)}
	case im.Roster().Lost(id):
		return final("the cluster was recovered without node %d: move its data directory away and join with a new invitation", id)
	case known != nil && known.Directory != other.Directory:
		return final("node %d has the data directory %s, not %s: join with an empty directory and a new invitation", id, known.Directory, other.Directory)
	case im.Retired(id) && !q.Has(id):
		r := final("node %d was retired: to use its machine again, join with an empty data directory and a new invitation", id)
		r.Retired = true
		return r
	}
	if err := g.History.Check(im.Broker(id)); err != nil {
		return final("%v", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch s := w.seen[id]; {
	case g.History.includes(s.Stamp):
	case g.History.exposes(s.history, im.Broker(id)) && g.History.includes(s.promised):
		// This member has talked to a copy, but relies on nothing that it said.
		w.seen[id] = sighting{g.History.Starts[len(g.History.Starts)-1], g.History, s.promised}
		w.changed = true
	default:
		return final("%v", oldCopy(fmt.Sprintf("node %d kept running after it was taken", id)))
	}
	return nil
}

// noteRecoveries drops the evidence from before a recovery, for which the operator may have
// chosen an old copy.
func (w *Witness) noteRecoveries(count int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if count > w.recoveries {
		w.recoveries = count
		w.seen = nil
		w.changed = true
	}
}

func final(format string, args ...any) *peer.Rejection {
	return &peer.Rejection{Reason: fmt.Sprintf(format, args...), Final: true}
}

// Unsaved returns the evidence for the member's next synced save, or nil if it has not changed
// since the last call. Sharing that save costs no sync, and a member makes one every second.
func (w *Witness) Unsaved() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.changed {
		return nil
	}
	w.changed = false
	var e field.Encoder
	e.Varint(int64(w.recoveries))
	field.EncodeList(&e, slices.Sorted(maps.Keys(w.seen)), func(node int32) {
		s := w.seen[node]
		e.Varint(int64(node))
		s.Stamp.encode(&e)
		s.promised.encode(&e)
		encodeStamps(&e, s.history.Starts[max(0, len(s.history.Starts)-storedStarts):])
	})
	return e.B
}

// Restore loads what Unsaved has returned. It must precede all other calls.
func (w *Witness) Restore(saved []byte) error {
	d := field.Decoder{B: saved}
	w.recoveries, w.seen = d.Int32(), map[int32]sighting{}
	field.DecodeList(&d, 2*stampBytes, func() int32 {
		node := d.Int32()
		w.seen[node] = sighting{Stamp: decodeStamp(&d), promised: decodeStamp(&d), history: History{Starts: decodeStamps(&d)}}
		return node
	})
	return d.Err
}
