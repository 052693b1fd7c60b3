package state

import (
	"slices"
	"testing"
)

func TestPark(t *testing.T) {
	for _, test := range []struct {
		name      string
		meanwhile func(w *testWorker, s *testShard)
		inMemory  bool
	}{
		{"nothing happens", func(*testWorker, *testShard) {}, true},
		{"other partitions change", func(w *testWorker, _ *testShard) { w.shard(2, 3).load().run(1) }, true},
		{"another worker writes", func(w *testWorker, _ *testShard) { w.worker(nil).shard(1).load().run(1) }, false},
		{"another shard takes a partition", func(w *testWorker, _ *testShard) { w.must(w.shard(1, 2).load().Close()) }, false},
		{"the follower takes one", func(w *testWorker, _ *testShard) { w.follow(1).awaitWarm(1) }, false},
		{"the shard gains one", func(_ *testWorker, s *testShard) { s.Partitions = []int32{0, 1, 2} }, false},
		{"the shard stands by", func(_ *testWorker, s *testShard) { s.Release() }, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRig(t)
			w := r.worker(nil)
			s := w.shard(0, 1).load().run(3)
			task, ends := s.tasks()[0], r.ends()
			r.must(s.Park())
			test.meanwhile(w, s)
			if kept := s.load().tasks()[0] == task; kept != test.inMemory {
				t.Errorf("the tasks are kept: %v", kept)
			}
			if at := s.loadedAt(); !test.inMemory && !slices.Equal(at[:2], ends[:2]) {
				t.Errorf("it replays from %v, and its last commit ended at %v", at, ends)
			}
			s.run(1).check()
		})
	}
}

func TestRenewalDiscardsParkedState(t *testing.T) {
	r := newRig(t)
	s := r.worker(nil).shard(0).load().run(1)
	task := s.tasks()[0]
	r.must(s.Park())
	r.record.Epoch++
	r.record.Changelog.Renewed = r.record.Epoch
	if s.load().tasks()[0] == task || s.loadedAt()[0] != -1 {
		t.Error("state from before the renewal is continued")
	}
}
