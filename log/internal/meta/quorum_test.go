package meta

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/core"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// memoryLog is a Store that forgets everything.
type memoryLog struct{ *raft.MemoryStorage }

func (l memoryLog) Save(w Write) error { return w.ApplyTo(l.MemoryStorage) }

// quorum is three members that reach each other as reach allows.
type quorum struct {
	t       *testing.T
	members map[uint64]*Member
	reach   func(*raftpb.Message) bool
	lead    *Lead
	done    int
}

func newQuorum(t *testing.T) *quorum {
	q := &quorum{t: t, members: map[uint64]*Member{}, reach: func(*raftpb.Message) bool { return true }}
	for id := uint64(1); id <= 3; id++ {
		log := memoryLog{raft.NewMemoryStorage()}
		if err := log.Save(FirstWrite(1, 2, 3)); err != nil {
			t.Fatal(err)
		}
		m, err := NewMember(MemberOptions{RaftID: id, Store: log, SnapshotEvery: 20, Logger: quiet})
		if err != nil {
			t.Fatal(err)
		}
		q.members[id] = m
	}
	return q
}

// deliverAll delivers messages until there are none.
func (q *quorum) deliverAll() {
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

func (q *quorum) tick() {
	for id := uint64(1); id <= 3; id++ {
		q.members[id].Tick()
	}
	q.deliverAll()
}

// TestLostSnapshotIsSentAgain: a member that was away needs a snapshot, and that is
// lost on the way. Raft sends nothing more until it is told so, and nobody was there
// to tell: the member never came back, although the network had long healed.
func TestLostSnapshotIsSentAgain(t *testing.T) {
	q := newQuorum(t)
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
func (q *quorum) elect() {
	if err := q.members[1].Campaign(); err != nil {
		q.t.Fatal(err)
	}
	q.deliverAll()
	for id := range byte(3) {
		node, directory := int32(id+1), ID{7: 2 * (id + 1)}
		q.commit(&Node{NodeID: node, Directory: directory}, &Broker{NodeID: node, Directory: directory})
	}
}

// commit proposes records on member 1.
func (q *quorum) commit(records ...Record) {
	p := core.Propose{Token: core.Token(uint64(q.lead.Generation)<<32 | uint64(q.done+1))}
	for _, r := range records {
		p.Records = append(p.Records, AppendRecord(nil, r))
	}
	if err := q.members[1].Propose(p); err != nil {
		q.t.Fatal(err)
	}
	q.deliverAll()
}

func (q *quorum) isolate(id uint64) {
	q.reach = func(m *raftpb.Message) bool { return m.GetTo() != id && m.GetFrom() != id }
}

func TestKilledLeaderIsReplacedWithinThreeTicks(t *testing.T) {
	for behind, winner := range map[uint64]uint64{2: 3, 3: 2} {
		q := newQuorum(t)
		q.elect()
		q.isolate(behind)
		q.commit(&Feature{Name: "f"})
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
	q := newQuorum(t)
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
	for name, cause := range map[string]func(*quorum){
		"closing":  func(q *quorum) { q.members[1].HandOver() },
		"draining": func(q *quorum) { q.commit(&BrokerChange{NodeID: 1, Draining: true}) },
		"bad disk": func(q *quorum) { q.commit(&BrokerChange{NodeID: 1, Impaired: true}) },
	} {
		q := newQuorum(t)
		q.elect()
		q.commit(&BrokerChange{NodeID: 2, Draining: true})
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
	q := newQuorum(t)
	q.elect()
	reset := newQuorum(t).members[3]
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
	q := newQuorum(t)
	q.elect()
	q.commit(&BrokerChange{NodeID: 2, Draining: true})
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

// A deposed leader's uncommitted entries must not survive the snapshot that replaces them.
func TestStoredSnapshotReplacesALongerLog(t *testing.T) {
	disk := vfstest.NewMem()
	log, err := openPebbleLog(disk, "m", false, quiet)
	if err != nil {
		t.Fatal(err)
	}
	var stale Write
	for index := uint64(2); index < 10; index++ {
		stale.Entries = append(stale.Entries, &raftpb.Entry{Index: new(index), Term: new(uint64(1))})
	}
	index, term := uint64(5), uint64(2)
	joint := &raftpb.ConfState{Voters: []uint64{2, 3, 4}, Learners: []uint64{5}, VotersOutgoing: []uint64{1}, LearnersNext: []uint64{1}}
	received := Write{HardState: &raftpb.HardState{Term: &term, Commit: &index}, Sync: true,
		Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: joint}}}
	if got, want := string(encodeSnapshot(received.Snapshot)), "\x05\x02\x00\x02\x03\x02\x03\x04\x01\x05\x01\x01\x01\x01"; got != want {
		t.Errorf("the layout has changed: %q", got)
	}
	if err := errors.Join(log.Save(FirstWrite(1)), log.Save(stale), log.Save(received), log.Close()); err != nil {
		t.Fatal(err)
	}
	reopened, err := openPebbleLog(disk, "m", true, quiet)
	if err != nil {
		t.Fatal(err)
	}
	defer reopened.Close()
	for _, l := range []*PebbleLog{log, reopened} {
		_, conf, _ := l.InitialState()
		if last, _ := l.LastIndex(); last != index || conf.Equivalent(joint) != nil {
			t.Errorf("the log ends at %d and has the members %v", last, conf)
		}
	}
}
