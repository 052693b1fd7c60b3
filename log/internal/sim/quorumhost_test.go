package sim_test

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/sim"
)

// directory is a node's data directory.
type directory struct {
	disk
	meta.Node
	history quorum.History
	saves   uint64
	doomed  bool // the operator is retiring it

	running   *process         // whose evidence a synced save stores, or nil
	evidence  []byte           // of its witness
	witnessed map[int32]uint64 // its heardSaves
}

func (w *quorumWorld) newDirectory() *directory {
	w.lastNode++
	return &directory{disk: disk{MemoryStorage: raft.NewMemoryStorage(), s: w.s, synced: new(raftpb.HardState)},
		Node: meta.Node{NodeID: w.lastNode, Directory: meta.NewID(w.s.Rand)}}
}

func (d *directory) raftID() uint64 { return d.Directory.RaftID() }

func (d *directory) Save(w quorum.Write) error {
	if w.Sync {
		d.saves++
	}
	err := d.disk.Save(w)
	if p := d.running; err == nil && w.Sync && p != nil {
		if evidence := p.witness.Unsaved(); evidence != nil {
			d.evidence, d.witnessed = evidence, maps.Clone(p.heardSaves)
		}
	}
	return err
}

func (d *directory) clone() *directory {
	var w quorum.Write
	w.HardState, _, _ = d.InitialState()
	if snapshot, _ := d.Snapshot(); !raft.IsEmptySnap(snapshot) {
		last, _ := d.LastIndex()
		w.Snapshot = snapshot
		w.Entries, _ = d.Entries(snapshot.GetMetadata().GetIndex()+1, last+1, math.MaxUint64)
	}
	c := *d
	c.MemoryStorage = raft.NewMemoryStorage()
	if err := w.ApplyTo(c.MemoryStorage); err != nil {
		d.s.Fail("backup: %w", err)
	}
	return &c
}

// quorumHost is a machine that runs a member, as meta's loop and transport do.
type quorumHost struct {
	w      *quorumWorld
	node   *sim.Node
	dir    *directory // nil while the machine is spare
	backup *directory
	// current is the true directory while dir is a restored backup.
	current *directory
	*process
}

// process is one life of a quorumHost.
type process struct {
	core.Host  // the controller only proposes
	host       *quorumHost
	member     *quorum.Member
	controller *sim.Proc
	waiting    map[core.Token]func(core.Done)
	leadTerm   uint64
	witness    quorum.Witness
	admitted   map[*process]bool
	heardSaves map[int32]uint64 // the test's own record of what witness was told
	heardSince map[int32]bool   // by this process
	stuck      bool
	backlog    []func()
	reads      []uint64 // by ticket: the index that it must reach
	confirmed  uint64
}

func (h *quorumHost) running() bool { return h.process != nil }

func (h *quorumHost) reboot() {
	h.node.Crash()
	h.node.Restart()
}

func (h *quorumHost) vacate() {
	h.dir, h.backup, h.current = nil, nil, nil
	h.reboot()
}

func (h *quorumHost) start(n *sim.Node) {
	s, d := h.w.s, h.dir
	if d == nil {
		return
	}
	incarnation := meta.NewID(s.Rand)
	member, err := quorum.NewMember(quorum.MemberOptions{RaftID: d.raftID(), Incarnation: incarnation, Store: d,
		SnapshotEvery: 16, ReplaceAfterTicks: 30, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		s.Fail("node %d starts: %w", d.NodeID, err)
		return
	}
	d.saves++
	d.history = d.history.Begin(quorum.Stamp{Incarnation: incarnation, Saves: d.saves}, member.Image().Broker(d.NodeID), member.Quorum().Last)
	h.process = &process{host: h, member: member, waiting: map[core.Token]func(core.Done){}, admitted: map[*process]bool{}, heardSaves: map[int32]uint64{}, heardSince: map[int32]bool{}}
	if d.running = h.process; d.evidence != nil {
		maps.Copy(h.heardSaves, d.witnessed)
		if err := h.witness.Restore(d.evidence); err != nil {
			s.Fail("node %d reads its evidence: %w", d.NodeID, err)
		}
	}
	h.controller = n.Run(meta.NewController(meta.ControllerOptions{ClusterID: clusterID, Source: s.Rand}), h.process)
	n.OnCrash(func() { d.crash(); h.process = nil })
	n.Every(meta100ms, func() {
		if !h.stuck {
			h.step(member.Tick)
		}
	})
	n.Every(5*meta100ms, h.announce)
	h.step(func() {})
}

func (p *process) Propose(proposal core.Propose, done func(core.Done)) {
	p.host.node.After(0, func() {
		p.host.step(func() {
			if err := p.member.Propose(proposal); err != nil {
				done(core.Done{Token: proposal.Token, Err: err})
			} else {
				p.waiting[proposal.Token] = done
			}
		})
	})
}

// step gives the member an input and carries out the effects.
func (h *quorumHost) step(input func()) {
	if h.stuck {
		h.backlog = append(h.backlog, input)
		return
	}
	input()
	w := h.w
	effects, err := h.member.Advance()
	if err == nil && effects.Image != nil {
		err = h.dir.history.Check(effects.Image.Broker(h.dir.NodeID))
	}
	switch {
	case errors.Is(err, errDisk):
		h.node.Crash()
		w.s.After(w.s.Between(0, time.Second), h.node.Restart)
		return
	case err != nil:
		w.s.Fail("node %d: %w", h.dir.NodeID, err)
		return
	case h.current != nil && len(h.admitted) == 0:
		return // what a copy does by itself concerns nobody
	}
	if effects.Image != nil {
		w.applied(h, effects.Image)
	}
	for _, msg := range effects.Messages {
		h.send(msg)
	}
	for _, d := range effects.Done {
		h.waiting[d.Token](d)
	}
	if effects.Resign {
		h.leadTerm = 0
		h.controller.Input(meta.Resign{})
	}
	if effects.Lead != nil {
		h.leadTerm = h.member.Quorum().Term
		w.leads(h, effects.Lead.Image)
		h.controller.Input(*effects.Lead)
	}
	for ; h.confirmed < h.member.Confirmed(); h.confirmed++ {
		if w.events["read"]++; h.member.Image().Index() < h.reads[h.confirmed] {
			w.s.Fail("node %d reads index %d after %d", h.dir.NodeID, h.member.Image().Index(), h.reads[h.confirmed])
		}
	}
}

func (h *quorumHost) send(msg *raftpb.Message) {
	switch voter := [2]uint64{msg.GetTerm(), msg.GetFrom()}; {
	case msg.GetType() == raftpb.MsgVote:
		once(h.w, h.w.votes, voter, msg.GetFrom(), "votes by term and member")
	case msg.GetType() == raftpb.MsgVoteResp && !msg.GetReject():
		once(h.w, h.w.votes, voter, msg.GetTo(), "votes by term and member")
	}
	for _, to := range h.w.hosts {
		if to.dir != nil && to.dir.raftID() == msg.GetTo() {
			h.transmit(to, msg, func() {
				if msg.GetType() == raftpb.MsgReadIndex { // raft changes it in order to relay it
					to.member.Deliver(&raftpb.Message{Type: msg.Type, From: msg.From, To: msg.To, Entries: msg.Entries})
				} else {
					to.member.Deliver(msg)
				}
			})
		}
	}
}

// transmit sends a stamped frame, which arrives only between processes that have said hello.
func (h *quorumHost) transmit(to *quorumHost, msg *raftpb.Message, input func()) {
	from, node, history, saves := h.process, h.dir.NodeID, h.dir.history, h.dir.saves
	h.w.s.Send(h.node, to.node, func() {
		if to.running() && to.admitted[from] {
			to.witness.Saw(node, history, saves, msg)
			to.heardSaves[node], to.heardSince[node] = max(to.heardSaves[node], saves), true
			to.step(input)
		}
	})
}

// announce greets the other nodes, and moves the node towards being registered or retired.
func (h *quorumHost) announce() {
	w, d, p := h.w, h.dir, h.process
	for _, to := range w.hosts {
		switch {
		case to == h || to.dir == nil || h.stuck:
		case !to.running():
			h.member.Refused(to.dir.raftID())
		default:
			w.s.Send(h.node, to.node, func() {
				if h.process == p && to.running() && to.admits(h) && h.admits(to) {
					to.admitted[p], h.admitted[to.process] = true, true
				}
			})
			h.transmit(to, nil, func() { to.member.Heard(d.raftID()) })
		}
	}
	switch b := w.latest.Broker(d.NodeID); {
	case h.current != nil || w.latest.Retired(d.NodeID):
	case w.latest.Node(d.NodeID) == nil:
		if len(h.member.Voters()) > 0 || w.latest.NextNodeID() > 1 { // the first node comes first
			w.propose(nil, new(d.Node))
		}
	case d.doomed:
		w.propose(nil, &meta.NodeRemoval{NodeID: d.NodeID})
	case b == nil || b.Incarnation != d.history.Incarnation():
		w.propose(nil, &meta.Broker{NodeID: d.NodeID, Directory: d.Directory, Incarnation: d.history.Incarnation(), Rack: fmt.Sprint(h.node.ID % 3)})
	}
}

// admits is h's side of a hello. Nothing can expose a copy to a node without evidence, so the
// two never meet.
func (h *quorumHost) admits(other *quorumHost) bool {
	w, d := h.w, other.dir
	if h.current != nil {
		return other.current == nil
	}
	var evidence string
	if other.current != nil {
		if evidence = h.evidenceAgainst(other); evidence == "" {
			return false
		}
	}
	r := h.witness.Admit(h.member.Image(), h.member.Quorum(), d.Node, quorum.NewGreeting(d.history, other.member.Image()))
	switch {
	case r != nil && r.Retired:
		w.note("retired", d.NodeID)
		other.vacate()
	case (r != nil) != (evidence != ""):
		w.s.Fail("node %d answers node %d with %v; its evidence of a copy is %q", h.dir.NodeID, d.NodeID, r, evidence)
	case r != nil:
		w.events["refused a copy of "+evidence]++
		if evidence == "the last life" && !h.heardSince[d.NodeID] {
			w.events["refused a copy after a restart"]++
		}
	}
	return r == nil
}

// evidenceAgainst returns how old h knows the other's backup to be, or "".
func (h *quorumHost) evidenceAgainst(other *quorumHost) string {
	backup := other.backup
	later := other.current.history.Starts[len(backup.history.Starts):]
	b := h.member.Image().Broker(backup.NodeID)
	switch heard := h.heardSaves[backup.NodeID] > backup.saves; {
	case heard && len(later) == 0:
		return "the last life"
	case heard, slices.ContainsFunc(later, func(s quorum.Stamp) bool { return b != nil && s.Incarnation == b.Incarnation }):
		return "an earlier life"
	}
	return ""
}

// restore runs the node on its backup until the operator notices the mistake. Sometimes all
// nodes restart with it.
func (h *quorumHost) restore() {
	if h.backup == nil {
		return
	}
	current := h.dir
	h.w.note("restored", current.NodeID)
	h.dir, h.current = h.backup.clone(), current
	all := h.w.s.Chance(0.3)
	for _, other := range h.w.hosts {
		if all || other == h {
			other.reboot()
		}
	}
	h.w.s.After(h.w.s.Between(0, 2*time.Second), func() {
		if h.current == current {
			h.dir, h.current = current, nil
			h.reboot()
		}
	})
}

// stall blocks the member as a sync that does not return, and plays the watchdog.
func (h *quorumHost) stall() {
	if h.stuck {
		return
	}
	h.w.note("stuck", h.dir.NodeID)
	h.stuck = true
	duration := h.w.s.Between(0, 5*time.Second)
	if duration > 3*time.Second {
		h.node.After(3*time.Second, func() { h.controller.Input(meta.Resign{}); h.step(h.member.Renew) })
	}
	h.node.After(duration, func() {
		h.stuck = false
		h.step(func() {
			for _, input := range h.backlog {
				input()
			}
			h.backlog = nil
		})
	})
}

func (h *quorumHost) read() {
	h.reads = append(h.reads, h.w.latest.Index())
	ticket := uint64(len(h.reads))
	h.step(func() { h.member.Confirm(ticket) })
}
