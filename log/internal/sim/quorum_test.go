package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/sim"
)

var quorumOptions = sim.Options{Safety: 40 * time.Second, Liveness: 15 * time.Second}

// quorumWorld is a metadata quorum that grows from one node and shrinks again, on six hosts.
// Besides the simulator's crashes and cuts, disks get stuck, are wiped and are restored from
// backups. These invariants hold throughout:
//
//  1. A member votes for one candidate per term, and a term has one leader.
//  2. There are 1, 3 or 5 voters, also in each half of a joint configuration.
//  3. An index names one image, and every leader has all that earlier terms acknowledged.
//  4. A confirmed read includes all that any member had applied when it began.
//  5. Every node with evidence against an old copy refuses it, also after a restart; no node
//     refuses a current directory.
type quorumWorld struct {
	s     *sim.Sim
	hosts []*quorumHost

	votes   map[[2]uint64]uint64 // by term and voter
	leaders map[uint64]uint64    // by term
	images  map[uint64]uint64    // fingerprints by index
	acked   []ackedChange
	latest  *meta.Image

	changes  int16
	lastNode int32
	wiped    *directory     // until the quorum has dropped it
	events   map[string]int // over all histories
}

type ackedChange struct {
	term, index uint64
	number      int16
	at          sim.Phase
}

func newQuorumWorld(s *sim.Sim, events map[string]int) {
	w := &quorumWorld{s: s, votes: map[[2]uint64]uint64{}, leaders: map[uint64]uint64{}, images: map[uint64]uint64{},
		latest: meta.NewImage(), events: events}
	for id := range int32(6) {
		h := &quorumHost{w: w}
		h.node = s.Node(id+1, h.start)
		w.hosts = append(w.hosts, h)
	}
	first := w.newDirectory()
	for first.Save(quorum.FirstWrite(first.raftID())) != nil {
		first = w.newDirectory()
	}
	w.hosts[0].dir = first
	w.act()
	s.Goal("changes commit", func() bool { return len(w.acked) > 0 && w.acked[len(w.acked)-1].at == sim.Liveness })
	s.Goal("raft's members are the nodes, and as many vote as can", w.settled)
}

func (w *quorumWorld) note(event string, args ...any) {
	w.events[event]++
	w.s.Logf("%s %v", event, args)
}

// act does something random about every 100 ms.
func (w *quorumWorld) act() {
	if w.s.Left() < 2*time.Second {
		return
	}
	w.s.After(w.s.Between(0, 2*meta100ms), w.act)
	h := w.hosts[w.s.Rand.IntN(len(w.hosts))]
	switch n := w.s.Rand.IntN(100); {
	case n < 30 || w.s.Phase() == sim.Liveness:
		w.change()
	case h.dir == nil && n < 50:
		h.dir = w.newDirectory()
		h.reboot()
	case !h.running() || h.current != nil:
	case n < 60:
		h.read()
	case n < 62:
		h.stall()
	case n < 70:
		h.backup = h.dir.clone()
	case n < 73:
		h.restore()
	case n < 76:
		w.retire(h.dir)
	case n < 82:
		w.wipe(h)
	}
}

// propose offers records to every controller, of which at most one can commit them.
func (w *quorumWorld) propose(committed func(*quorumHost), records ...meta.Record) {
	for _, h := range w.hosts {
		if h.running() && h.leadTerm != 0 && h.current == nil {
			h.controller.Call(func(id uint64) core.Input { return meta.Request{ID: id, Body: meta.ProposeRecords{Records: records}} },
				func(rejection any, err error) {
					if rejection == nil && err == nil && committed != nil {
						committed(h)
					}
				})
		}
	}
}

func (w *quorumWorld) change() {
	w.changes++
	number := w.changes
	w.propose(func(h *quorumHost) {
		w.acked = append(w.acked, ackedChange{h.member.Quorum().Term, h.member.Image().Index(), number, w.s.Phase()})
	}, &meta.Feature{Name: "changes", Level: number})
	if w.wiped != nil && (w.s.Phase() == sim.Liveness || w.s.Chance(0.03)) {
		w.propose(nil, &meta.NodeRemoval{NodeID: w.wiped.NodeID})
	}
	if w.settled() {
		w.wiped = nil
	}
}

// retire removes a node unless no other is sure to remain.
func (w *quorumWorld) retire(d *directory) {
	if w.wiped == nil && w.latest.Node(d.NodeID) != nil && slices.ContainsFunc(w.hosts, func(h *quorumHost) bool {
		return h.dir != nil && h.dir != d && h.current == nil && !h.dir.doomed && w.latest.Node(h.dir.NodeID) != nil
	}) {
		d.doomed = true
	}
}

// wipe destroys a disk if the quorum can afford it.
func (w *quorumWorld) wipe(h *quorumHost) {
	if w.settled() && len(h.member.Voters()) >= 3 {
		w.note("wiped", h.dir.NodeID)
		w.wiped = h.dir
		h.vacate()
	}
}

// settled reports whether all nodes run and agree on a final configuration.
func (w *quorumWorld) settled() bool {
	nodes, running := len(slices.Collect(w.latest.Nodes())), 0
	for _, h := range w.hosts {
		if h.dir == nil {
			continue
		}
		if !h.running() || h.current != nil || h.dir.doomed || h.member.Image().Index() != w.latest.Index() {
			return false
		}
		if q := h.member.Quorum(); len(q.Members) != nodes || len(q.Outgoing) > 0 || len(q.Voters) != min(5, nodes-1+nodes%2) {
			return false
		}
		running++
	}
	return running == nodes
}

// once fails if a key gets two values.
func once[K comparable](w *quorumWorld, seen map[K]uint64, key K, value uint64, what string) {
	if was, ok := seen[key]; ok && was != value {
		w.s.Fail("two %s %v: %x and %x", what, key, was, value)
	}
	seen[key] = value
}

func (w *quorumWorld) applied(h *quorumHost, im *meta.Image) {
	once(w, w.images, im.Index(), im.Fingerprint(), "images at index")
	q := h.member.Quorum()
	if len(q.Voters)%2 == 0 || len(q.Voters) > 5 || len(q.Outgoing) > 0 && len(q.Outgoing)%2 == 0 {
		w.s.Fail("node %d has the voters %x and %x", h.dir.NodeID, q.Voters, q.Outgoing)
	}
	if im.Index() > w.latest.Index() {
		if w.latest = im; len(q.Outgoing) > 0 {
			w.note(fmt.Sprintf("%d to %d voters", len(q.Outgoing), len(q.Voters)), im.Index())
		}
	}
}

func (w *quorumWorld) leads(h *quorumHost, im *meta.Image) {
	w.note("leads", h.dir.NodeID, h.leadTerm)
	once(w, w.leaders, h.leadTerm, h.dir.raftID(), "leaders in term")
	for _, a := range w.acked {
		if a.term < h.leadTerm && (im.Index() < a.index || im.Feature("changes") < a.number) {
			w.s.Fail("the leader of term %d lacks the change %+v", h.leadTerm, a)
		}
	}
}

func TestQuorum(t *testing.T) {
	seeds, events := testseed.Size(2, 40), map[string]int{}
	if testing.Short() {
		seeds = 1
	}
	sim.Run(t, seeds, quorumOptions, func(s *sim.Sim) { events["histories"]++; newQuorumWorld(s, events) })
	t.Log(events)
	for _, event := range []string{"1 to 3 voters", "3 to 5 voters", "5 to 3 voters", "3 to 1 voters", "5 to 5 voters",
		"retired", "wiped", "stuck", "refused a copy of an earlier life", "refused a copy of the last life", "refused a copy after a restart", "read"} {
		if events["histories"] >= 10 && events[event] == 0 {
			t.Errorf("no history had the event %q", event)
		}
	}
}

func TestQuorumRepeats(t *testing.T) {
	sim.Repeatable(t, 7, sim.Options{Liveness: quorumOptions.Liveness}, func(s *sim.Sim) { newQuorumWorld(s, map[string]int{}) })
}
