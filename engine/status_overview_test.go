package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/query"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// awaitOverview returns the first overview that satisfies holds.
func (s *site) awaitOverview(from *Observer, what string, holds func(Overview) bool) (o Overview) {
	s.t.Helper()
	testwait.Until(s.t, what, func() bool {
		o = s.overviewOnceKnown(from)
		return holds(o)
	})
	return o
}

func TestOverviewOfOneShard(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		observer := Observe("p")
		if _, err := observer.Overview(t.Context(), s.cluster); !errors.Is(err, ErrUnknownPipeline) {
			t.Errorf("before the first run: %v", err)
		}
		a := s.start(totalsFile, Options{Worker: "a", Console: "https://a"})
		s.addAndExpect(1, 1)
		b := s.start(totalsFile, Options{Worker: "b"})
		o := s.awaitOverview(observer, "the standby", func(o Overview) bool {
			return len(o.Workers) == 2 && o.Status == StatusRunning && o.Offsets == 1
		})
		if len(o.Shards) != 1 || o.Shards[0].Worker != "a" || o.Workers[0].Console != "https://a" || o.Workers[1].Why == "" || o.Epoch == 0 {
			t.Errorf("%+v", o)
		}
		s.await(b, StatusStandby)
		_, err := b.Get(t.Context(), "t")
		if failed, _ := errors.AsType[*TableError](err); !errors.Is(err, ErrUnavailable) || failed.Owner == nil || *failed.Owner != (Owner{Worker: "a", Console: "https://a"}) {
			t.Errorf("the standby answers: %v", err)
		}
		if text, err := b.TableMetrics(t.Context(), []string{"t"}, 1); err != nil || len(text) > 0 {
			t.Errorf("the standby's metrics: %q, %v", text, err)
		}
		s.must(errors.Join(b.stop(), a.stop()))
		s.add(2, 3)
		o = s.awaitOverview(observer, "the stop", func(o Overview) bool { return o.Status == StatusStopped })
		if !o.Lag.Known || o.Lag.Rows != 2 || o.Epoch != a.Stats().Epoch || len(o.Workers) > 0 {
			t.Errorf("%+v", o)
		}
	})
}

// To Prometheus, an answer without the keys of a shard that is restoring would mean that they were deleted.
func TestNoMetricsWhileRestoring(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{})
		s.addAndExpect(1, 1)
		reads := query.NewService(w.options.Graph, func() Status { return StatusRestoring })
		reads.Locate = w.locate
		if text, err := reads.Metrics(t.Context(), []string{"t"}, 1); !errors.Is(err, ErrUnavailable) {
			t.Errorf("%q, %v", text, err)
		}
	})
}

// A process that wakes from a pause has not noticed yet that its shard has moved.
func TestNoReadsWithoutHeartbeats(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{SessionTimeout: time.Second})
		s.addAndExpect(1, 1)
		w.paused.Lock()
		defer w.paused.Unlock()
		testwait.Until(t, "a refusal", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // a commit may be stuck
			defer cancel()
			_, err := w.Get(ctx, "t")
			return errors.Is(err, ErrUnavailable)
		})
	})
}

func TestAWorkerThatCannotJoinAgainIsNotRunning(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{Worker: "a"})
		s.addAndExpect(1, 1)
		mayJoin := make(chan struct{})
		letJoin := sync.OnceFunc(func() { close(mayJoin) })
		defer letJoin()
		w.asked.Store(new(func(req kmsg.Request) {
			if req.Key() == kmsg.JoinGroup.Int16() {
				<-mayJoin
			}
		}))
		s.expel("a")
		s.await(w, StatusStarting)
		letJoin()
		s.await(w, StatusRunning)
		s.addAndExpect(2, 3)
	})
}

// askOwner repeats a read at the worker that its error names, or later, until one answers.
func (s *site) askOwner(workers map[string]*worker, read func(*worker) (Rows, error)) (rows Rows, answered string) {
	s.t.Helper()
	answered = "a"
	testwait.Until(s.t, "an answer", func() bool {
		var err error
		rows, err = read(workers[answered])
		if failed, ok := errors.AsType[*TableError](err); ok && failed.Owner != nil && failed.Owner.Worker != "" {
			answered = failed.Owner.Console
		} else if !errors.Is(err, ErrUnavailable) {
			s.must(err)
		}
		return err == nil
	})
	return rows, answered
}

func TestOverviewAndReadsOfSeveralShards(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		observer, workers := Observe("p"), map[string]*worker{}
		for _, name := range []string{"a", "b", "c"} {
			workers[name] = s.join(name, Options{Console: name})
		}
		s.awaitShards(workers["a"], 3)
		s.fill()
		const rows = eventKeys * eventPartitions
		counted := func(o Overview) bool {
			return o.Stats != nil && o.Stats.RowsIn == rows && o.Stats.Nodes[1].In > 0 && o.Lag.Rows == 0
		}
		o := s.awaitOverview(observer, "the reports", counted)
		for k, shard := range o.Shards {
			if shard.StatePartitions != 2 || shard.Rows != int64(shard.InputPartitions*eventKeys) || workers[shard.Worker].ShardStats()[k].RowsIn != shard.Rows {
				t.Errorf("shard %d: %+v", k, shard)
			}
		}
		s.awaitOverview(workers["b"].Observe(), "a worker's sum", counted)

		owners := map[string]bool{}
		testwait.Until(t, "every key", func() bool {
			for k := range eventKeys {
				found, owner := s.askOwner(workers, func(w *worker) (Rows, error) { return w.Get(t.Context(), "counts", KeyValue{Text: fmt.Sprint(k)}) })
				if owners[owner] = true; len(found.Rows) != 1 {
					return false
				}
			}
			return true
		})
		scanned := 0
		for page, first := (Rows{}), true; first || page.Next != ""; first = false {
			page, _ = s.askOwner(workers, func(w *worker) (Rows, error) { return w.Scan(t.Context(), "counts", page.Next, 3) })
			scanned += len(page.Rows)
		}
		if len(owners) != 3 || scanned != eventKeys {
			t.Errorf("%v have answered, and a scan has found %d keys", owners, scanned)
		}

		frozen := workers[o.Shards[1].Worker]
		frozen.paused.Lock()
		thaw := sync.OnceFunc(frozen.paused.Unlock)
		defer thaw()
		s.fill()
		s.awaitOverview(observer, "the others to wait", func(o Overview) bool { return slices.Equal(o.Awaited, []int{1}) && o.Shards[1].Lag.Rows > 0 })
		thaw()
		s.awaitOverview(observer, "the pipeline to go on", func(o Overview) bool { return o.Awaited == nil && o.Lag.Rows == 0 })
	})
}

// overviewOnceKnown waits for the pipeline's first worker to record itself, which site.start does not.
func (s *site) overviewOnceKnown(from *Observer) (o Overview) {
	s.t.Helper()
	var err error
	testwait.Until(s.t, "a known pipeline", func() bool {
		o, err = from.Overview(s.t.Context(), s.cluster)
		return !errors.Is(err, ErrUnknownPipeline)
	})
	s.must(err)
	return o
}
