// Package quorum replicates the metadata with raft. Every node is a Member, and up to five vote; a
// single node is a quorum of one voter from its first start. The package does no I/O itself.
package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
)

// Raft timing. A member's owner calls Tick every TickInterval, and the member starts an election
// after one to two times ElectionTicks of silence.
const (
	TickInterval   = 100 * time.Millisecond
	ElectionTicks  = 10
	HeartbeatTicks = 1
)

// ErrNotLeading fails a proposal of a member that is not, or no longer, the leader.
// Unless Propose itself returned it, the proposal may still commit.
var ErrNotLeading = errors.New("lost leadership of the metadata quorum before the change was committed")

// ErrNotProposed is the ErrNotLeading of a proposal that never entered the log.
var ErrNotProposed = fmt.Errorf("%w; nothing was changed", ErrNotLeading)

// MemberOptions configures a Member.
type MemberOptions struct {
	RaftID uint64
	// Incarnation identifies this process.
	Incarnation meta.ID
	Store       Store
	// ReplaceAfterTicks is the silence after which a learner takes a voter's place; 0 is 10
	// minutes, which outlasts a reboot.
	ReplaceAfterTicks int
	// A snapshot is taken after SnapshotEvery entries or SnapshotBytes of entries; the
	// defaults are 4096 and 16 MiB. This bounds a member's memory use and startup time.
	SnapshotEvery uint64
	SnapshotBytes int
	Logger        *slog.Logger
}

// Member is one member of the metadata quorum: a raft node, its log and the image of
// the committed entries. It starts no goroutine and reads no clock. Its owner calls
// Tick, Deliver and Propose, then Advance, and carries out the returned effects. It is
// not safe for concurrent use.
//
// Raft only reports committed entries, but a Controller must know when it may decide
// and how each proposal ended. Member bridges the two:
//
//  1. It emits a Lead once an entry of its own term is applied, so the image contains
//     everything that earlier leaders could have committed.
//  2. Only the current generation's proposals enter the log, in Propose order. The
//     term's entries therefore match the pending proposals one to one and need no ids.
//  3. A generation ends when leadership is lost or raft drops a proposal. Pending
//     proposals fail and later ones with its tokens are rejected. The next generation
//     begins once no entry of the old one can be applied after its Lead.
//  4. A synced snapshot follows every change of the configuration. So a restart never returns to
//     older voters, and a new learner finds itself in the snapshot that it is sent.
//
// steering changes the configuration, and History keeps old copies of a log out.
type Member struct {
	opts  MemberOptions
	raw   *raft.RawNode
	image *meta.Image
	conf  *raftpb.ConfState

	generation uint32
	leading    bool     // the current generation is active
	term       uint64   // raft term of the generation
	pending    []uint64 // sequence halves of the tokens proposed, oldest first
	dropped    bool     // the generation takes no more proposals

	snapshotIndex uint64
	snapshotBytes int  // bytes of entries applied since the snapshot
	reconfigured  bool // the snapshot has an older configuration

	sending map[uint64]int // by member: age in ticks of an unacknowledged snapshot

	contacts contacts
	steering steering
	reads    reads
	pulsed   int   // the tick of the last pulse
	fault    error // a message has shown that this log or the leader's has lost entries
}

// Effects lists the work that the caller of Advance must do, in this order.
type Effects struct {
	// Image is the new image, or nil if it is unchanged.
	Image *meta.Image
	// Messages go to other members; they may be lost.
	Messages []*raftpb.Message
	// Done lists finished proposals, to be reported after Image is published. BaseOffset
	// is the index of the entry.
	Done []core.Done
	// Resign, then Lead, are for the Controller.
	Resign bool
	Lead   *meta.Lead
}

// NewMember restores a member from its store.
func NewMember(o MemberOptions) (*Member, error) {
	o.SnapshotEvery = cmp.Or(o.SnapshotEvery, 4096)
	o.SnapshotBytes = cmp.Or(o.SnapshotBytes, 16<<20)
	o.ReplaceAfterTicks = cmp.Or(o.ReplaceAfterTicks, int(10*time.Minute/TickInterval))
	snapshot, err := o.Store.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("read metadata snapshot: %w", err)
	}
	m := &Member{opts: o, snapshotIndex: snapshot.GetMetadata().GetIndex(), conf: snapshot.GetMetadata().GetConfState(),
		sending: map[uint64]int{}, contacts: contacts{heard: map[uint64]int{}, answered: map[uint64]int{}}}
	if m.image, err = meta.DecodeImage(m.snapshotIndex, snapshot.GetData()); err != nil {
		return nil, err
	}
	m.raw, err = raft.NewRawNode(&raft.Config{
		ID: o.RaftID, ElectionTick: ElectionTicks, HeartbeatTick: HeartbeatTicks,
		Storage: o.Store, Applied: m.snapshotIndex,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 64, MaxUncommittedEntriesSize: 64 << 20,
		CheckQuorum: true, PreVote: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		Logger: raftLogger{o.Logger},
	})
	if err != nil {
		return nil, fmt.Errorf("start metadata raft: %w", err)
	}
	return m, nil
}

// Image returns the image of all applied entries.
func (m *Member) Image() *meta.Image { return m.image }

// Voters returns the raft ids of the voting members.
func (m *Member) Voters() []uint64 { return m.conf.GetVoters() }

// Leading reports whether the generation of the latest Lead is active.
func (m *Member) Leading() bool { return m.leading }

// SoleVoter reports whether the member is a majority by itself.
func (m *Member) SoleVoter() bool {
	return slices.Equal(m.Voters(), []uint64{m.opts.RaftID}) && len(m.conf.GetVotersOutgoing()) == 0
}

func (m *Member) lastIndex() uint64 {
	last, _ := m.opts.Store.LastIndex() // every other operation already reports an unreadable log
	return last
}

// Tick advances the member's clock by one tick.
func (m *Member) Tick() {
	m.contacts.now++
	m.raw.Tick()
	m.watchLeader()
	m.askLeader()
	m.expireSnapshots()
}

// snapshotTicks is the timeout for sending a snapshot to another member.
const snapshotTicks = 2 * ElectionTicks

// expireSnapshots reports overdue snapshots as failed, so that raft resends them. Raft pauses a
// follower until it learns the outcome, so a silently lost message would stall it forever.
func (m *Member) expireSnapshots() {
	var late []uint64
	m.raw.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if p.State != tracker.StateSnapshot {
			delete(m.sending, id)
			return
		}
		if m.sending[id]++; m.sending[id] > snapshotTicks {
			late = append(late, id)
		}
	})
	for _, id := range late {
		delete(m.sending, id)
		m.raw.ReportSnapshot(id, raft.SnapshotFailure)
	}
}

// Campaign starts an election immediately.
func (m *Member) Campaign() error { return m.raw.Campaign() }

// Deliver passes a message from another member to raft, which may drop it.
func (m *Member) Deliver(msg *raftpb.Message) {
	m.contacts.received(msg)
	switch kind := msg.GetType(); {
	case kind == raftpb.MsgProp, kind == raftpb.MsgTimeoutNow && m.steering.stopping:
	case m.provesLoss(msg):
		m.fault = oldCopy("its metadata log lacks entries that it had acknowledged")
	case m.contradictsCommitted(msg):
		m.fault = ErrForked
	default:
		// An error means that the message is stale or from an unknown member.
		_ = m.raw.Step(msg)
	}
}

// provesLoss reports whether a message names an entry that this member had synced and no longer
// has. Raft would panic. A running machine that was reset to a snapshot passes the hello.
func (m *Member) provesLoss(msg *raftpb.Message) bool {
	s := m.raw.BasicStatus()
	switch msg.GetType() {
	case raftpb.MsgHeartbeat:
		return msg.GetTerm() >= s.HardState.GetTerm() && msg.GetCommit() > m.lastIndex()
	case raftpb.MsgAppResp:
		return s.RaftState == raft.StateLeader && msg.GetTerm() == s.HardState.GetTerm() && !msg.GetReject() && msg.GetIndex() > m.lastIndex()
	}
	return false
}

// contradictsCommitted reports whether a current leader has another entry where this member has
// a committed one. Raft would acknowledge it unread, and the two images would differ for good.
func (m *Member) contradictsCommitted(msg *raftpb.Message) bool {
	if msg.GetType() != raftpb.MsgApp || msg.GetTerm() < m.raw.BasicStatus().HardState.GetTerm() {
		return false
	}
	differs := func(index, term uint64) bool {
		own, err := m.opts.Store.Term(index)
		return index <= m.image.Index() && err == nil && own != term
	}
	return differs(msg.GetIndex(), msg.GetLogTerm()) ||
		slices.ContainsFunc(msg.GetEntries(), func(e *raftpb.Entry) bool { return differs(e.GetIndex(), e.GetTerm()) })
}

// Renew ends the generation, for an owner that has sent the Controller a Resign of its own. If
// the member still leads, a new Lead follows.
func (m *Member) Renew() { m.dropped = true }

// Propose appends the Controller's records to the log. If it returns nil, a later
// Advance reports the outcome.
func (m *Member) Propose(p core.Propose) error {
	if !m.leading || m.dropped || meta.GenerationOf(p.Token) != m.generation {
		return ErrNotProposed
	}
	if s := m.raw.BasicStatus(); s.RaftState != raft.StateLeader || s.HardState.GetTerm() != m.term {
		return ErrNotProposed
	}
	if err := m.raw.Propose(meta.EncodeEntry(p.Records)); err != nil {
		m.dropped = true
		return fmt.Errorf("%w: %w", ErrNotProposed, err)
	}
	m.pending = append(m.pending, uint64(p.Token))
	return nil
}

// Advance saves and applies what raft has ready. After an error the member is unusable.
func (m *Member) Advance() (Effects, error) {
	var out Effects
	if m.fault != nil {
		return out, m.fault
	}
	for {
		for m.raw.HasReady() {
			if err := m.process(m.raw.Ready(), &out); err != nil {
				return out, err
			}
		}
		m.checkLead(&out)
		m.lead(&out)
		m.steer()
		if !m.raw.HasReady() {
			break
		}
	}
	if err := m.snapshot(); err != nil {
		return out, err
	}
	return out, m.pulse()
}

// pulse makes an empty synced save every second, unless the member is alone. So an idle leader
// with a stuck disk is replaced before it has to fence anybody, and a Stamp also exposes a copy
// that lacks only the partitions' latest records.
func (m *Member) pulse() error {
	if m.contacts.now < m.pulsed+ElectionTicks || !HasSeveralMembers(m.conf) {
		return nil
	}
	m.pulsed = m.contacts.now
	if err := m.opts.Store.Save(Write{Sync: true}); err != nil {
		return fmt.Errorf("write metadata log: %w", err)
	}
	return nil
}

func (m *Member) process(rd raft.Ready, out *Effects) error {
	if err := m.save(rd); err != nil {
		return err
	}
	out.Messages = append(out.Messages, rd.Messages...)
	if err := m.applySnapshot(rd.Snapshot, out); err != nil {
		return err
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		m.checkLead(out) // entries after a snapshot do not line up with the pending proposals
	}
	for _, e := range rd.CommittedEntries {
		if err := m.applyEntry(e, out); err != nil {
			return err
		}
	}
	m.takeAnswers(rd.ReadStates)
	m.raw.Advance(rd)
	return nil
}

func (m *Member) save(rd raft.Ready) error {
	w := Write{Entries: rd.Entries, Sync: rd.MustSync}
	if !raft.IsEmptyHardState(rd.HardState) {
		w.HardState = rd.HardState
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		w.Snapshot, w.Sync = rd.Snapshot, true
	}
	if w.HardState == nil && w.Snapshot == nil && len(w.Entries) == 0 {
		return nil
	}
	if err := m.opts.Store.Save(w); err != nil {
		return fmt.Errorf("write metadata log: %w", err)
	}
	return nil
}

func (m *Member) applySnapshot(s *raftpb.Snapshot, out *Effects) error {
	if raft.IsEmptySnap(s) {
		return nil
	}
	image, err := meta.DecodeImage(s.GetMetadata().GetIndex(), s.GetData())
	if err != nil {
		return err
	}
	m.image, out.Image = image, image
	m.conf = s.GetMetadata().GetConfState()
	m.snapshotIndex, m.snapshotBytes = image.Index(), 0
	return nil
}

func (m *Member) applyEntry(e *raftpb.Entry, out *Effects) error {
	records, err := EntryRecords(e)
	if err != nil {
		return err
	}
	image, err := m.image.Apply(e.GetIndex(), records)
	if err != nil {
		return fmt.Errorf("metadata log: %w", err)
	}
	m.image, out.Image = image, image
	m.snapshotBytes += len(e.GetData())
	if e.GetType() == raftpb.EntryConfChangeV2 {
		return m.reconfigure(e)
	}
	if m.leading && e.GetTerm() == m.term && len(e.GetData()) > 0 {
		out.Done = append(out.Done, core.Done{Token: core.Token(m.pending[0]), BaseOffset: int64(e.GetIndex())})
		m.pending = m.pending[1:]
	}
	return nil
}

func (m *Member) reconfigure(e *raftpb.Entry) error {
	change := new(raftpb.ConfChangeV2)
	if err := proto.Unmarshal(e.GetData(), change); err != nil {
		return fmt.Errorf("%w: entry %d: %w", meta.ErrCorrupt, e.GetIndex(), err)
	}
	m.conf = m.raw.ApplyConfChange(change)
	m.reconfigured = true
	m.steering.changing = false
	return nil
}

// checkLead ends the generation if leadership is lost.
func (m *Member) checkLead(out *Effects) {
	s := m.raw.BasicStatus()
	if !m.leading || s.RaftState == raft.StateLeader && s.HardState.GetTerm() == m.term {
		return
	}
	m.leading = false
	out.Resign, out.Lead = true, nil
	for _, token := range m.pending {
		out.Done = append(out.Done, core.Done{Token: core.Token(token), Err: ErrNotLeading})
	}
	m.pending = nil
}

// lead starts a generation if the member is the leader and has applied its whole log.
func (m *Member) lead(out *Effects) {
	if m.leading && !(m.dropped && len(m.pending) == 0) {
		return
	}
	s := m.raw.BasicStatus()
	if s.RaftState != raft.StateLeader || s.LeadTransferee != raft.None {
		return
	}
	last, err := m.opts.Store.LastIndex()
	if err != nil || m.image.Index() < last {
		return
	}
	if term, err := m.opts.Store.Term(last); err != nil || term != s.HardState.GetTerm() {
		return
	}
	if !m.leading {
		m.steering.since, m.steering.changing = m.contacts.now, false
	}
	m.generation++
	m.leading = true
	m.dropped = false
	m.term = s.HardState.GetTerm()
	out.Lead = &meta.Lead{Generation: m.generation, Image: m.image}
}

// snapshot writes a snapshot if enough was applied, and drops the entries that a
// follower is not likely to need.
func (m *Member) snapshot() error {
	applied := m.image.Index()
	due := m.reconfigured || applied-m.snapshotIndex >= m.opts.SnapshotEvery || m.snapshotBytes >= m.opts.SnapshotBytes
	if !due || applied == m.snapshotIndex {
		return nil
	}
	term, err := m.opts.Store.Term(applied)
	if err != nil {
		return fmt.Errorf("snapshot metadata: %w", err)
	}
	w := Write{Snapshot: &raftpb.Snapshot{Data: meta.EncodeImage(m.image),
		Metadata: &raftpb.SnapshotMetadata{Index: &applied, Term: &term, ConfState: m.conf}}, Sync: true}
	if keep := m.opts.SnapshotEvery / 8; m.snapshotIndex > keep {
		w.Compact = m.snapshotIndex - keep
	}
	if err := m.opts.Store.Save(w); err != nil {
		return fmt.Errorf("snapshot metadata: %w", err)
	}
	m.snapshotIndex = applied
	m.snapshotBytes = 0
	m.reconfigured = false
	return nil
}
