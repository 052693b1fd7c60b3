package quorum

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/log/internal/meta"
)

// A History is bounded, yet a node that was away for many restarts must not take it for a copy.
func TestHistoryOfManyStarts(t *testing.T) {
	var h, backup History
	var first, registered *meta.Broker
	for i := range uint64(3 * maxStarts) {
		backup = h
		start := Stamp{meta.ID{1, byte(i), byte(i >> 8)}, 10*i + 1}
		h = h.Begin(start, registered, i)
		registered = &meta.Broker{Incarnation: start.Incarnation, Epoch: int64(i + 1)}
		if i == 0 {
			first = registered
		}
		if h.Check(first) != nil || h.Check(registered) != nil || !h.includes(Stamp{first.Incarnation, 5}) || len(h.Starts) > maxStarts {
			t.Fatalf("start %d: %+v", i, h)
		}
	}
	seen := h.Starts[len(h.Starts)-1]
	for i := range uint64(3 * maxStarts) {
		backup = backup.Begin(Stamp{meta.ID{2, byte(i), byte(i >> 8)}, seen.Saves + i}, nil, 0)
		if !errors.Is(backup.Check(registered), ErrOldCopy) || backup.includes(seen) || len(backup.Starts) > maxStarts {
			t.Fatalf("the backup passes at its start %d", i)
		}
	}
}

// A node that had admitted an old copy for lack of evidence then refused the real directory.
func TestWitnessPrefersTheRealDirectory(t *testing.T) {
	restarted := func(incarnation byte, saves uint64) History {
		return History{Starts: []Stamp{{meta.ID{1}, 1}, {meta.ID{incarnation}, saves}}}
	}
	copied, twin, current := restarted(2, 50), restarted(3, 50), restarted(4, 100)
	var w Witness
	admits := func(h History) bool {
		return w.Admit(meta.NewImage(), Quorum{}, meta.Node{NodeID: 3}, Greeting{History: h}) == nil
	}
	w.Saw(3, copied, 200, nil)
	if admits(twin) || !twin.exposes(copied, &meta.Broker{Incarnation: twin.Incarnation()}) {
		t.Error("only a registration decides between two starts from the same state")
	}
	if !admits(current) || admits(copied) {
		t.Error("the real directory has not displaced the copy")
	}
	w = Witness{}
	w.Saw(3, copied, 51, &raftpb.Message{Type: raftpb.MsgVoteResp.Enum()})
	if admits(current) {
		t.Error("the node can vote twice")
	}
}

func TestEvidenceOutlastsARestartButNotARecovery(t *testing.T) {
	started := History{Starts: []Stamp{{meta.ID{1}, 1}}}
	copied := Greeting{History: History{Starts: []Stamp{{meta.ID{1}, 1}, {meta.ID{2}, 50}}}}
	var before, after Witness
	before.Saw(3, started, 100, nil)
	if err := after.Restore(before.Unsaved()); err != nil || before.Unsaved() != nil {
		t.Fatalf("the evidence was not handed out exactly once: %v", err)
	}
	if r := after.Admit(meta.NewImage(), Quorum{}, meta.Node{NodeID: 3}, copied); r == nil || !r.Final {
		t.Errorf("after a restart: %v", r)
	}
	recovered, err := meta.NewImage().Apply(1, []meta.Record{&meta.Recovery{Count: 1, NodeID: 3}})
	if err != nil {
		t.Fatal(err)
	}
	copied.Recoveries, copied.RecoveredFrom = 1, 3
	if r := after.Admit(recovered, Quorum{}, meta.Node{NodeID: 3}, copied); r != nil {
		t.Errorf("after a recovery from that copy: %v", r)
	}
}

func TestTwoRecoveriesDoNotMix(t *testing.T) {
	im, err := meta.NewImage().Apply(1, []meta.Record{&meta.Recovery{Count: 1, NodeID: 1}})
	if err != nil {
		t.Fatal(err)
	}
	// Neither side can tell which one the operator wants, so neither stops the other.
	if r := new(Witness).Admit(im, Quorum{}, meta.Node{NodeID: 2}, Greeting{Recoveries: 1, RecoveredFrom: 2}); r == nil || r.Final {
		t.Errorf("%+v", r)
	}
}
