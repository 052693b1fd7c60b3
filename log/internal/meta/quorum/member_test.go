package quorum

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
)

var quiet = slog.New(slog.DiscardHandler)

func mustAdvance(t *testing.T, m *Member) Effects {
	t.Helper()
	effects, err := m.Advance()
	if err != nil {
		t.Fatal(err)
	}
	return effects
}

// featureRecord is a record that says a number.
func featureRecord(n int) [][]byte {
	return [][]byte{meta.AppendRecord(nil, &meta.Feature{Name: fmt.Sprintf("f%d", n%100), Level: int16(n)})}
}

// memoryLog is a Store that forgets everything.
type memoryLog struct{ *raft.MemoryStorage }

func (l memoryLog) Save(w Write) error { return w.ApplyTo(l.MemoryStorage) }

func newMember(t *testing.T, id uint64, voters ...uint64) *Member {
	log := memoryLog{raft.NewMemoryStorage()}
	if err := log.Save(FirstWrite(voters...)); err != nil {
		t.Fatal(err)
	}
	m, err := NewMember(MemberOptions{RaftID: id, Store: log, SnapshotEvery: 20, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// trio is three members that reach each other as reach allows.
type trio struct {
	t       *testing.T
	members map[uint64]*Member
	reach   func(*raftpb.Message) bool
	lead    *meta.Lead
	done    int
}

func newTrio(t *testing.T) *trio {
	q := &trio{t: t, members: map[uint64]*Member{}, reach: func(*raftpb.Message) bool { return true }}
	for id := uint64(1); id <= 3; id++ {
		q.members[id] = newMember(t, id, 1, 2, 3)
	}
	return q
}

// deliverAll delivers messages until there are none.
func (q *trio) deliverAll() {
	for moved := true; moved; {
		moved = false
		for id := uint64(1); id <= 3; id++ {
			effects := mustAdvance(q.t, q.members[id])
			if effects.Lead != nil {
				q.lead = effects.Lead
			}
			q.done += len(effects.Done)
			for _, msg := range effects.Messages {
				moved = true
				if q.reach(msg) {
					q.members[msg.GetTo()].Deliver(msg)
				}
			}
		}
	}
}

func (q *trio) tick() {
	for id := uint64(1); id <= 3; id++ {
		q.members[id].Tick()
	}
	q.deliverAll()
}

// TestLostSnapshotIsSentAgain: a member that was away needs a snapshot, and that is
// lost on the way. Raft sends nothing more until it is told so, and nobody was there
// to tell: the member never came back, although the network had long healed.
func TestLostSnapshotIsSentAgain(t *testing.T) {
	q := newTrio(t)
	q.reach = func(m *raftpb.Message) bool { return m.GetTo() != 3 && m.GetFrom() != 3 }
	if err := q.members[1].Campaign(); err != nil {
		t.Fatal(err)
	}
	q.deliverAll()
	for i := range 100 {
		token := core.Token(uint64(q.lead.Generation)<<32 | uint64(i+1))
		if err := q.members[1].Propose(core.Propose{Token: token, Records: featureRecord(i)}); err != nil {
			t.Fatal(err)
		}
		q.deliverAll()
	}
	if q.done != 100 {
		t.Fatalf("%d proposals committed by two of three", q.done)
	}
	lost := 0
	q.reach = func(m *raftpb.Message) bool {
		if m.GetType() == raftpb.MsgSnap && lost == 0 {
			lost++
			return false
		}
		return true
	}
	for range 10 * ElectionTicks {
		q.tick()
	}
	if lost != 1 {
		t.Fatal("no snapshot was sent")
	}
	if got, want := q.members[3].Image(), q.members[1].Image(); got.Fingerprint() != want.Fingerprint() {
		t.Errorf("the member that was away is at index %d, the leader at %d", got.Index(), want.Index())
	}
}

// elect makes member 1 the leader of three registered nodes.
func (q *trio) elect() {
	if err := q.members[1].Campaign(); err != nil {
		q.t.Fatal(err)
	}
	q.deliverAll()
	for id := range byte(3) {
		node, directory := int32(id+1), meta.ID{7: 2 * (id + 1)}
		q.commit(&meta.Node{NodeID: node, Directory: directory}, &meta.Broker{NodeID: node, Directory: directory})
	}
}

// commit proposes records on member 1.
func (q *trio) commit(records ...meta.Record) {
	p := core.Propose{Token: core.Token(uint64(q.lead.Generation)<<32 | uint64(q.done+1))}
	for _, r := range records {
		p.Records = append(p.Records, meta.AppendRecord(nil, r))
	}
	if err := q.members[1].Propose(p); err != nil {
		q.t.Fatal(err)
	}
	q.deliverAll()
}

func (q *trio) isolate(id uint64) {
	q.reach = func(m *raftpb.Message) bool { return m.GetTo() != id && m.GetFrom() != id }
}

func TestKilledLeaderIsReplacedWithinThreeTicks(t *testing.T) {
	for behind, winner := range map[uint64]uint64{2: 3, 3: 2} {
		q := newTrio(t)
		q.elect()
		q.isolate(behind)
		q.commit(&meta.Feature{Name: "f"})
		q.isolate(1)
		for _, id := range []uint64{2, 3} {
			q.members[id].Heard(5 - id)
			q.members[id].Refused(1)
		}
		for range 3 {
			q.tick()
		}
		if !q.members[winner].leading {
			t.Errorf("member %d does not lead: %+v", winner, q.members[winner].Quorum())
		}
	}
}

func TestFalseRefusalDeposesNobody(t *testing.T) {
	q := newTrio(t)
	q.elect()
	for range 3 * ElectionTicks {
		q.members[2].Refused(1)
		q.tick()
		if !q.members[1].leading {
			t.Fatal("the leader stepped down")
		}
	}
}

func TestLeaderHandsOverWithoutATick(t *testing.T) {
	for name, cause := range map[string]func(*trio){
		"closing":  func(q *trio) { q.members[1].HandOver() },
		"draining": func(q *trio) { q.commit(&meta.BrokerChange{NodeID: 1, Draining: true}) },
		"bad disk": func(q *trio) { q.commit(&meta.BrokerChange{NodeID: 1, Impaired: true}) },
	} {
		q := newTrio(t)
		q.elect()
		q.commit(&meta.BrokerChange{NodeID: 2, Draining: true})
		cause(q)
		q.deliverAll()
		if !q.members[3].leading {
			t.Errorf("%s: %+v", name, q.members[3].Quorum())
		}
	}
}

// A running machine that is reset to a snapshot keeps its incarnation. Raft panicked with
// "tocommit is out of range".
func TestForgottenEntriesAreAnError(t *testing.T) {
	q := newTrio(t)
	q.elect()
	reset := newTrio(t).members[3]
	q.members[1].Tick()
	for _, msg := range mustAdvance(t, q.members[1]).Messages {
		if msg.GetTo() == 3 {
			reset.Deliver(msg)
		}
	}
	if _, err := reset.Advance(); !errors.Is(err, ErrOldCopy) {
		t.Error(err)
	}
}

// An old copy formed a majority with a node that had been away. The third node, which had committed
// more, acknowledged the new leader's entries without storing them, and never became ready.
func TestForkedLogIsAnError(t *testing.T) {
	q := newTrio(t)
	q.elect()
	q.commit(&meta.BrokerChange{NodeID: 2, Draining: true})
	m := q.members[3]
	last := m.Image().Index()
	term, _ := m.opts.Store.Term(last)
	before, _ := m.opts.Store.Term(last - 1)
	for _, c := range []struct {
		entryTerm uint64
		want      error
	}{{term, nil}, {term + 1, ErrForked}} {
		m.Deliver(&raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(uint64(2)), To: new(uint64(3)), Term: new(term + 1),
			Index: new(last - 1), LogTerm: &before, Entries: []*raftpb.Entry{{Index: &last, Term: &c.entryTerm}}})
		if _, err := m.Advance(); err != c.want {
			t.Errorf("an entry of term %d in place of %d: %v", c.entryTerm, term, err)
		}
	}
}

func TestMemberRefusesTokensOfOtherGenerations(t *testing.T) {
	m := newMember(t, 7, 7)
	if err := m.Campaign(); err != nil {
		t.Fatal(err)
	}
	if err := m.Propose(core.Propose{Token: 1<<32 | 1, Records: featureRecord(1)}); !errors.Is(err, ErrNotLeading) {
		t.Errorf("before the lead: %v", err)
	}
	mustAdvance(t, m)
	if err := m.Propose(core.Propose{Token: 2<<32 | 1, Records: featureRecord(1)}); !errors.Is(err, ErrNotLeading) {
		t.Errorf("of another generation: %v", err)
	}
	// More than raft takes uncommitted ends the generation; the next begins when what
	// was in flight is resolved.
	if err := m.Propose(core.Propose{Token: 1<<32 | 1, Records: featureRecord(1)}); err != nil {
		t.Fatal(err)
	}
	huge := make([]byte, 65<<20)
	if err := m.Propose(core.Propose{Token: 1<<32 | 2, Records: [][]byte{huge}}); !errors.Is(err, raft.ErrProposalDropped) {
		t.Fatalf("65 MiB: %v", err)
	}
	if err := m.Propose(core.Propose{Token: 1<<32 | 3, Records: featureRecord(2)}); !errors.Is(err, ErrNotLeading) {
		t.Errorf("after a dropped proposal: %v", err)
	}
	effects := mustAdvance(t, m)
	if len(effects.Done) != 1 || effects.Done[0].Err != nil || effects.Lead == nil || effects.Lead.Generation != 2 {
		t.Errorf("%+v", effects)
	}
}
