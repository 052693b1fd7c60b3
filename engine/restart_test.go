package engine

import (
	"errors"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/statestore"
)

// countsFile counts each value of topic in, and writes the counts as a table to topic out.
const countsFile = `pipeline: p
options: {state_partitions: 2, epoch_max: 10ms}
sources: {s: {topic: in, schema: {v: int64}}}
operators: {t: {from: s, aggregate: {by: [v], compute: {n: count()}}}}
sinks: {o: {from: t, topic: out}}
`

// spilledKeys fill more blocks of a file than the first and the last, which a start reads into the cache.
const spilledKeys = 600

// spilledSite is a site whose pipeline keeps all state on a disk that a test can break.
type spilledSite struct {
	*site
	disk    *vfstest.Mem
	fetches atomic.Int64 // of the changelog
}

// newSpilledSite returns a site whose pipeline has counted every key once, and has stopped.
func newSpilledSite(t *testing.T, checkpoint time.Duration) *spilledSite {
	s := &spilledSite{site: newSite(t), disk: vfstest.NewMem()}
	s.tune = func(o *Options) {
		o.Graph.Options.StateMemory, o.Graph.Options.Checkpoint, o.FS, o.StateDir = 0, checkpoint, s.disk, "/state"
		o.Cluster = intercepted{spying{o.Cluster, s.countFetch}}
	}
	s.addAll()
	s.must(s.runUntil(countsFile, Options{}, `"n":1`).stop())
	return s
}

func (s *spilledSite) countFetch(req kmsg.Request) {
	fetch, ok := req.(*kmsg.FetchRequest)
	for i := 0; ok && i < len(fetch.Topics); i++ {
		if fetch.Topics[i].Topic == "p.changelog" {
			s.fetches.Add(1)
		}
	}
}

// addAll adds every key once.
func (s *spilledSite) addAll() {
	values := make([]int, spilledKeys)
	for i := range values {
		values[i] = i
	}
	s.add(values...)
}

// runUntil starts a worker, and awaits its rows.
func (s *spilledSite) runUntil(file string, o Options, last string) *worker {
	s.t.Helper()
	w := s.start(file, o)
	s.await(w, StatusRunning)
	s.awaitRows(w, last)
	return w
}

// awaitRows waits until topic out has one row for each key, which ends in last.
func (s *spilledSite) awaitRows(w *worker, last string) {
	s.t.Helper()
	testwait.Until(s.t, "rows that end in "+last, func() bool {
		if w.Status() == StatusFailed {
			s.t.Fatal(w.wait())
		}
		right := map[string]bool{}
		eachRecord(s.t, s.cluster, "out", true, func(key, value string, deleted bool) {
			if right[key] = strings.HasSuffix(strings.TrimSpace(value), last+"}"); deleted {
				delete(right, key)
			}
		})
		return len(right) == spilledKeys && !strings.Contains(fmt.Sprint(right), "false")
	})
}

// damage overwrites most of each file that holds rows.
func (s *spilledSite) damage() {
	s.t.Helper()
	names, err := s.disk.List("/state/t/db")
	s.must(err)
	for _, name := range names {
		if path.Ext(name) != ".sst" {
			continue
		}
		f, err := s.disk.OpenWrite("/state/t/db/" + name)
		s.must(err)
		size, _ := f.Size()
		_, err = f.WriteAt(make([]byte, size*9/10), 0)
		s.must(errors.Join(err, f.Close()))
	}
}

// stopsInOneSentence waits for a worker to fail because of its disk.
func (s *spilledSite) stopsInOneSentence(w *worker, want ...string) {
	s.t.Helper()
	err := w.wait()
	for _, text := range append(want, "/state/t", "nothing is lost") {
		if !errors.Is(err, statestore.ErrDisk) || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "\n") {
			s.t.Fatalf("want one line with %q, got: %v", text, err)
		}
	}
}

func TestCleanRestartReadsNoChangelog(t *testing.T) {
	s := newSpilledSite(t, time.Hour)
	s.addAll()
	s.must(s.runUntil(countsFile, Options{}, `"n":2`).stop())
	if n := s.fetches.Load(); n > 0 {
		t.Errorf("the changelog was fetched %d times", n)
	}
	s.disk = vfstest.NewMem()
	s.addAll()
	s.must(s.runUntil(countsFile, Options{}, `"n":3`).stop())
	if s.fetches.Load() == 0 {
		t.Error("a restore from nothing has fetched nothing: the test tests nothing")
	}
}

func TestFullStateDisk(t *testing.T) {
	s := newSpilledSite(t, time.Millisecond)
	w := s.runUntil(countsFile, Options{}, `"n":1`)
	s.disk.Limit(1)
	s.addAll()
	s.stopsInOneSentence(w, syscall.ENOSPC.Error(), "free some space")
	s.stopsInOneSentence(s.start(countsFile, Options{}), syscall.ENOSPC.Error(), "free some space")
	s.disk.Limit(0)
	s.addAll()
	s.runUntil(countsFile, Options{}, `"n":3`)
}

// A failed read must not count as an absent key, nor as the fault of a row.
func TestFailedStateRead(t *testing.T) {
	s := newSpilledSite(t, time.Hour)
	w := s.runUntil(countsFile, Options{}, `"n":1`)
	s.disk.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpReadAt && path.Ext(name) == ".sst" {
			return syscall.EIO
		}
		return nil
	})
	s.addAll()
	s.stopsInOneSentence(w, "a read failed", syscall.EIO.Error())
	if stats := w.Stats(); stats.Errors > 0 || stats.Aborts != 1 {
		t.Errorf("%d rows have failed, and %d epochs", stats.Errors, stats.Aborts)
	}
	s.disk.Inject(nil)
	s.runUntil(countsFile, Options{}, `"n":2`)
}

func TestDamagedStateIsRestored(t *testing.T) {
	for when, running := range map[string]bool{"at the start": false, "while running": true} {
		t.Run(when, func(t *testing.T) {
			s := newSpilledSite(t, time.Hour)
			if !running {
				s.damage()
			}
			w := s.runUntil(countsFile, Options{}, `"n":1`)
			if running {
				s.damage()
			}
			s.addAll()
			s.awaitRows(w, `"n":2`)
			s.must(w.stop())
			if _, err := s.disk.Stat("/state/t/db.damaged"); err != nil || (w.Stats().Aborts > 0) != running {
				t.Errorf("after %d aborts, the damaged database: %v", w.Stats().Aborts, err)
			}
		})
	}
}
