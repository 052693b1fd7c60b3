package replication

import "testing"

// fetching returns a follower with five records, two of them committed, whose fetch 1 waits.
func fetching() (*Follower, *memLog) {
	log := &memLog{epochs: []int32{1, 1, 1, 3, 3}}
	f := NewFollower(log, 0, 2)
	f.Follow(4, 9, 0)
	f.Fetch(1)
	return f, log
}

func TestFollowerActions(t *testing.T) {
	for _, c := range []struct {
		name   string
		answer Answer
		want   func(*Action)
		high   int64
	}{
		{"records", Answer{HighWatermark: 9}, func(do *Action) { do.Append = true }, 5},
		{"notice", Answer{Verdict: Notice, HighWatermark: 4, LogStart: 3}, func(do *Action) { do.LogStart = 3 }, 4},
		{"refusal", Answer{Verdict: Refused}, func(do *Action) { do.Pause = true }, 2},
		{"the leader's epoch is shorter", Answer{Verdict: Diverged, DivergingEpoch: 3, DivergingEnd: 4, HighWatermark: 9},
			func(do *Action) { do.TruncateTo = 4 }, 2},
		{"the leader has another epoch", Answer{Verdict: Diverged, DivergingEpoch: 2, DivergingEnd: 8},
			func(do *Action) { do.TruncateTo = 3 }, 2},
		{"the leader lacks a committed record", Answer{Verdict: Diverged, DivergingEpoch: 1, DivergingEnd: 1},
			func(do *Action) { do.Dispute = true }, 2},
		{"the leader has compacted it away", Answer{Verdict: Diverged, DivergingEpoch: 1, DivergingEnd: 1, Compacted: true},
			func(do *Action) { do.TruncateTo = 1 }, 1},
		{"the leader lacks everything", Answer{Verdict: Restart}, func(do *Action) { do.Dispute = true }, 2},
		{"below the log start", Answer{Verdict: Restart, LogStart: 7}, func(do *Action) { do.RestartAt = 7 }, 7},
		{"below the horizon", Answer{Verdict: Restart, Horizon: Horizon{8, 1}},
			func(do *Action) { do.RestartAt, do.Horizon = 0, Horizon{8, 1} }, 0},
	} {
		f, _ := fetching()
		want := Action{RestartAt: -1, TruncateTo: -1, LogStart: -1}
		c.want(&want)
		c.answer.ID = 1
		if got, ok := f.Receive(c.answer); !ok || got != want || f.HighWatermark() != c.high {
			t.Errorf("%s: %+v, %t, high watermark %d", c.name, got, ok, f.HighWatermark())
		}
	}
}

func TestFollowerGivesWayOnlyToALaterUncleanElection(t *testing.T) {
	for uncleanEpoch, dispute := range map[int32]bool{3: true, 4: false} {
		f, _ := fetching()
		f.Follow(4, 9, uncleanEpoch)
		do, _ := f.Receive(Answer{ID: 1, Verdict: Diverged, DivergingEpoch: 1, DivergingEnd: 1})
		if do.Dispute != dispute || (do.TruncateTo < 0) != dispute {
			t.Errorf("after an unclean election in epoch %d: %+v", uncleanEpoch, do)
		}
	}
}

func TestEmptiedFollowerKeepsItsOffsets(t *testing.T) {
	f := NewFollower(&memLog{epochs: []int32{1, 1, 1}, start: 3}, 0, 3)
	f.Follow(4, 9, 0)
	f.Fetch(1)
	if do, _ := f.Receive(Answer{ID: 1, Verdict: Restart, LogEnd: 2}); !do.Dispute || do.RestartAt >= 0 {
		t.Errorf("%+v", do)
	}
}

func TestFollowerIgnoresStaleAnswers(t *testing.T) {
	for name, meanwhile := range map[string]func(*Follower, *memLog){
		"a newer fetch":    func(f *Follower, _ *memLog) { f.Retry(); f.Fetch(2) },
		"a new epoch":      func(f *Follower, _ *memLog) { f.Follow(5, 10, 0) },
		"another log end":  func(_ *Follower, l *memLog) { l.epochs = l.epochs[:4] },
		"the same answer":  func(f *Follower, _ *memLog) { f.Receive(Answer{ID: 1}) },
		"a restarted node": func(f *Follower, l *memLog) { *f = *NewFollower(l, 1, 2); f.Fetch(1) },
	} {
		f, log := fetching()
		meanwhile(f, log)
		if do, ok := f.Receive(Answer{ID: 1}); ok {
			t.Errorf("after %s: %+v", name, do)
		}
	}
}

func TestFollowerAcknowledgesOnlyWhatIsDurable(t *testing.T) {
	f, log := fetching()
	f.Receive(Answer{ID: 1})
	log.epochs, log.unsynced = append(log.epochs, 4), 1
	if fetch, ok := f.Fetch(2); ok {
		t.Errorf("before the sync: %+v", fetch)
	}
	log.unsynced = 0
	if fetch, ok := f.Fetch(3); !ok || fetch.Offset != 6 || fetch.LastEpoch != 4 {
		t.Errorf("after the sync: %+v, %t", fetch, ok)
	}
}
