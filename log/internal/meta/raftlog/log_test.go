package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

const metaDir = "data/metadata"

var quiet = slog.New(slog.DiscardHandler)

// node is a member that leads alone over its log.
type node struct {
	*quorum.Member
	log   *Log
	token core.Token // of the last proposal
}

// start opens the log on a disk and applies all of it.
func start(disk *vfstest.Mem, snapshotEvery uint64) (*node, error) {
	log, err := Open(disk, metaDir, false, quiet)
	if err != nil {
		return nil, err
	}
	history := log.History().Begin(quorum.Stamp{Incarnation: meta.ID{1, byte(log.Saves())}, Saves: log.Saves() + 1}, nil, 0)
	var first quorum.Write
	if log.Fresh() {
		first = quorum.FirstWrite(7)
	}
	first.History, first.Sync = &history, true
	if err := log.Save(first); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	m, err := quorum.NewMember(quorum.MemberOptions{RaftID: 7, Store: log, SnapshotEvery: snapshotEvery, Logger: quiet})
	if err == nil {
		err = m.Campaign()
	}
	if err == nil {
		_, err = m.Advance()
	}
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return &node{Member: m, log: log, token: 1 << 32}, nil
}

func mustStart(t *testing.T, disk *vfstest.Mem, snapshotEvery uint64) *node {
	t.Helper()
	n, err := start(disk, snapshotEvery)
	if err != nil {
		t.Fatal(err)
	}
	if !n.Leading() {
		t.Fatal("a member alone does not lead")
	}
	return n
}

func (n *node) commit(t *testing.T, records ...meta.Record) {
	t.Helper()
	n.token++
	p := core.Propose{Token: n.token}
	for _, r := range records {
		p.Records = append(p.Records, meta.AppendRecord(nil, r))
	}
	if err := n.Propose(p); err != nil {
		t.Fatal(err)
	}
	effects, err := n.Advance()
	if err != nil || !slices.Equal(effects.Done, []core.Done{{Token: p.Token, BaseOffset: int64(effects.Image.Index())}}) {
		t.Fatalf("proposal %x: %+v, %v", p.Token, effects.Done, err)
	}
}

// createTopic commits a topic with eight partitions.
func (n *node) createTopic(t *testing.T, name string) meta.ID {
	t.Helper()
	source := rand.New(rand.NewPCG(n.Image().Index(), 2))
	id := meta.NewID(source)
	records := []meta.Record{&meta.TopicRecord{ID: id, Name: name}}
	for index := range int32(8) {
		records = append(records, &meta.Partition{Topic: id, Index: index, Leader: 1, ISR: []int32{1},
			Replicas: []meta.Replica{{NodeID: 1, Directory: meta.NewID(source)}}})
	}
	n.commit(t, records...)
	return id
}

// TestSnapshotsBoundTheLog proposes through many snapshots and restarts; the image
// is the same as without, and the log does not grow.
func TestSnapshotsBoundTheLog(t *testing.T) {
	disk, want, proposals := vfstest.NewMem(), meta.NewImage(), 0
	for range 5 {
		n := mustStart(t, disk, 40)
		if n.Image().Fingerprint() != want.Fingerprint() {
			t.Fatalf("after %d proposals and a restart the image is another", proposals)
		}
		for range 130 {
			proposals++
			r := &meta.Feature{Name: fmt.Sprintf("f%d", proposals%100), Level: int16(proposals)}
			n.commit(t, r)
			want, _ = want.Apply(n.Image().Index(), []meta.Record{r})
		}
		first, _ := n.log.FirstIndex()
		last, _ := n.log.LastIndex()
		if last-first > 90 {
			t.Errorf("the log has entries %d to %d", first, last)
		}
		if err := n.log.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A deposed leader's uncommitted entries must not survive the snapshot that replaces them.
func TestStoredSnapshotReplacesALongerLog(t *testing.T) {
	disk := vfstest.NewMem()
	log, err := Open(disk, "m", false, quiet)
	if err != nil {
		t.Fatal(err)
	}
	var stale quorum.Write
	for index := uint64(2); index < 10; index++ {
		stale.Entries = append(stale.Entries, &raftpb.Entry{Index: new(index), Term: new(uint64(1))})
	}
	index, term := uint64(5), uint64(2)
	joint := &raftpb.ConfState{Voters: []uint64{2, 3, 4}, Learners: []uint64{5}, VotersOutgoing: []uint64{1}, LearnersNext: []uint64{1}}
	received := quorum.Write{HardState: &raftpb.HardState{Term: &term, Commit: &index}, Sync: true,
		Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: joint}}}
	if got, want := string(encodeSnapshot(received.Snapshot)), "\x05\x02\x00\x02\x03\x02\x03\x04\x01\x05\x01\x01\x01\x01"; got != want {
		t.Errorf("the layout has changed: %q", got)
	}
	if err := errors.Join(log.Save(quorum.FirstWrite(1)), log.Save(stale), log.Save(received), log.Close()); err != nil {
		t.Fatal(err)
	}
	reopened, err := Open(disk, "m", true, quiet)
	if err != nil {
		t.Fatal(err)
	}
	defer reopened.Close()
	for _, l := range []*Log{log, reopened} {
		_, conf, _ := l.InitialState()
		if last, _ := l.LastIndex(); last != index || conf.Equivalent(joint) != nil {
			t.Errorf("the log ends at %d and has the members %v", last, conf)
		}
	}
}
