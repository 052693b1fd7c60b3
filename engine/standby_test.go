package engine

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/statestore"
)

// changelogReads watches how a worker reads the changelog.
type changelogReads struct {
	mu     sync.Mutex
	from   map[int32]int64 // the lowest offset that it has fetched, by partition
	rounds int             // look-ups of offsets since it began to fetch a partition
}

func (r *changelogReads) note(req kmsg.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch req := req.(type) {
	case *kmsg.ListOffsetsRequest:
		if len(req.Topics) > 0 && req.Topics[0].Topic == "p.changelog" && len(r.from) > 0 {
			r.rounds++
		}
	case *kmsg.FetchRequest:
		for _, topic := range req.Topics {
			for _, p := range topic.Partitions {
				if at, seen := r.from[p.Partition]; topic.Topic == "p.changelog" && (!seen || p.FetchOffset < at) {
					r.from[p.Partition], r.rounds = p.FetchOffset, 0
				}
			}
		}
	}
}

// startWarm starts a standby, and waits until it has read the changelog. The function that it returns fails
// the test if the standby has read any of that again.
func (s *site) startWarm(running *worker, file string, o Options) (w *worker, readNothingTwice func()) {
	s.t.Helper()
	ends, err := running.shard.Log.ChangelogOffsets(s.t.Context(), client.LastStable)
	s.must(err)
	reads, tune := &changelogReads{from: map[int32]int64{}}, s.tune
	s.tune = func(o *Options) {
		if o.Cluster = (intercepted{spying{o.Cluster, reads.note}}); tune != nil {
			tune(o)
		}
	}
	defer func() { s.tune = tune }()
	w = s.start(file, o)
	testwait.Until(s.t, "a warm standby", func() bool {
		reads.mu.Lock()
		defer reads.mu.Unlock()
		return reads.rounds > 1
	})
	reads.mu.Lock()
	defer reads.mu.Unlock()
	clear(reads.from)
	return w, func() {
		s.t.Helper()
		reads.mu.Lock()
		defer reads.mu.Unlock()
		for partition, from := range reads.from {
			if from < ends[partition] {
				s.t.Errorf("the standby has read partition %d from %d, and had already reached %d", partition, from, ends[partition])
			}
		}
	}
}

// sized makes the site's workers run with these options.
func (s *spreadSite) sized(workers int, stateMemory int64) {
	s.tune = func(o *Options) { o.Graph.Options.Workers, o.Graph.Options.StateMemory = workers, stateMemory }
}

// fillAndExpect runs that many windows through the pipeline.
func (s *spreadSite) fillAndExpect(windows int) {
	s.t.Helper()
	for range windows {
		s.fill()
	}
	s.expectWindows()
}

// freeze holds up a worker's requests until the test ends, and ends its session.
func (s *site) freeze(w *worker) {
	w.paused.Lock()
	s.t.Cleanup(w.paused.Unlock)
	s.expel(w.options.Worker)
}

func TestWarmStandbyReplaysOnlyTheRest(t *testing.T) {
	for _, test := range []struct {
		workers int
		memory  int64 // 0 evicts everything
		frozen  bool
	}{{1, 0, true}, {2, 0, false}, {1, 64 << 20, false}, {2, 64 << 20, true}}[:testseed.Size(2, 4)] {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			inSpreadSite(t, func(t *testing.T, s *spreadSite) {
				s.sized(test.workers, test.memory)
				leaving := s.join("a", Options{})
				if s.await(leaving, StatusRunning); test.workers > 1 {
					s.join("b", Options{})
					s.awaitShards(leaving, 2)
				}
				s.fillAndExpect(3)
				_, readNothingTwice := s.startWarm(leaving, spreadFile, Options{Worker: "standby", Dir: s.dir})
				if s.fillAndExpect(1); test.frozen {
					s.freeze(leaving)
				} else {
					s.must(leaving.stop())
				}
				s.fillAndExpect(2)
				readNothingTwice()
			})
		})
	}
}

func TestStandbyFollowsAnotherVersionAndRebuilds(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		old := s.start(totalsFile, Options{Worker: "a"})
		s.addAndExpect(1, 1)
		doubled := strings.Replace(totalsFile, "sum(v)", "sum(2 * v)", 1)
		next, _ := s.startWarm(old, doubled, Options{Worker: "b", State: &StatePolicy{Rebuild: []string{"t"}}})
		s.addAndExpect(2, 3)
		s.must(old.stop())
		s.await(next, StatusRunning)
		s.startWarm(next, doubled, Options{Worker: "c"})
		s.must(next.stop())
		s.add(4)
		testwait.Until(t, "the rebuilt total", func() bool { return slices.Contains(s.results(), `{"total":14}`) })
	})
}

func TestStandbyWithoutTransactions(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a := s.start(totalsFile, Options{Worker: "a", AtLeastOnce: true})
		s.addAndExpect(1, 1)
		s.addAndExpect(2, 3)
		_, readNothingTwice := s.startWarm(a, totalsFile, Options{Worker: "b", AtLeastOnce: true})
		s.must(a.stop())
		s.addAndExpect(4, 7)
		readNothingTwice()
	})
}

func TestShardRefusesATruncatedChangelog(t *testing.T) {
	testseed.Slow(t)
	s := newSpreadSite(t)
	s.sized(2, 64<<20)
	a := s.join("a", Options{})
	s.await(a, StatusRunning)
	b := s.join("b", Options{})
	s.awaitShards(a, 2)
	s.fillAndExpect(3)
	s.freeze(b)
	s.broker.ControlKey(kmsg.ListOffsets.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		s.broker.KeepControl()
		asked := req.(*kmsg.ListOffsetsRequest).Topics[0]
		resp, empty := req.ResponseKind().(*kmsg.ListOffsetsResponse), kmsg.ListOffsetsResponseTopic{Topic: asked.Topic}
		for _, p := range asked.Partitions {
			empty.Partitions = append(empty.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition})
		}
		resp.Topics = append(resp.Topics, empty)
		return resp, nil, asked.Topic == "p.changelog"
	})
	testwait.Until(t, "a refusal", func() bool { return a.Status() == StatusFailed })
	if err := a.wait(); !strings.Contains(fmt.Sprint(err), "the changelog has lost records") {
		t.Errorf("the worker ends with %v", err)
	}
}

func TestSwappedStateDirectoriesAreHarmless(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		s.sized(2, 0)
		dirs := []string{t.TempDir(), t.TempDir()}
		for round := range testseed.Size(2, 4) {
			a := s.join("a", Options{StateDir: dirs[round%2]})
			s.fillAndExpect(2)
			s.await(a, StatusRunning)
			b := s.join("b", Options{StateDir: dirs[1-round%2]})
			s.awaitShards(b, 2)
			s.fillAndExpect(1)
			s.fill()
			s.must(errors.Join(a.stop(), b.stop()))
		}
	})
}

func TestStandbyWithAFullDiskEnds(t *testing.T) {
	s, disk := newSpreadSite(t), vfstest.NewMem()
	s.sized(1, 64<<20)
	a := s.join("a", Options{})
	s.fillAndExpect(2)
	standby, _ := s.startWarm(a, spreadFile, Options{Worker: "b", Dir: s.dir, FS: disk})
	disk.Limit(disk.Used())
	s.fillAndExpect(1)
	testwait.Until(t, "the standby's end", func() bool { return standby.Status() == StatusFailed })
	if err := standby.wait(); !errors.Is(err, statestore.ErrDisk) || !strings.HasSuffix(err.Error(), "and start again") || strings.Contains(err.Error(), "\n") {
		t.Errorf("the standby ends with %v", err)
	}
	s.fillAndExpect(1)
}

// corruptingFS damages the next table that is written for operator counts, once it is armed.
type corruptingFS struct {
	vfs.FS
	armed *atomic.Bool
}

type corruptingFile struct {
	vfs.File
	armed *atomic.Bool
}

func (c corruptingFS) Create(name string) (vfs.File, error) {
	f, err := c.FS.Create(name)
	if err == nil && strings.Contains(name, "/counts/") && path.Ext(name) == ".sst" {
		f = corruptingFile{f, c.armed}
	}
	return f, err
}

func (c corruptingFile) Write(p []byte) (int, error) {
	if c.armed.CompareAndSwap(true, false) {
		p = append([]byte{^p[0]}, p[1:]...)
	}
	return c.File.Write(p)
}

// The shard that finds the damage waits for the other to let go of the store, and that one for its barrier.
func TestShardsOfAWorkerRecoverFromDamageTogether(t *testing.T) {
	testseed.Slow(t)
	s, disk := newSpreadSite(t), corruptingFS{vfs.Memory(), new(atomic.Bool)}
	s.sized(2, 0)
	a := s.join("a", Options{FS: disk, StateDir: "/a"})
	s.await(a, StatusRunning)
	b := s.join("b", Options{})
	s.awaitShards(a, 2)
	s.freeze(b)
	s.fillAndExpect(2) // a runs both shards now
	disk.armed.Store(true)
	testwait.Until(t, "the damage to be set aside", func() bool {
		s.fillAndExpect(1)
		_, err := disk.Stat("/a/counts/db.damaged")
		return err == nil
	})
	s.fillAndExpect(2)
}
