package engine

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// These tests run in virtual time, so a delay is only what the engine chooses to wait.

const (
	steadyGap        = 5 * time.Millisecond
	steadyPartitions = 24
	perSecond        = "o: {from: s, aggregate: {window: {tumbling: 1s}, compute: {n: count(), v: max(v)}}}"
)

// steadyRun is what a pipeline did with steady input.
type steadyRun struct {
	sent, counted int
	fetches       atomic.Int64
	delays        []time.Duration // from the last row of each result until a consumer had it
}

func steadyFile(options, operators string) string {
	return strings.Replace(trickleFile(options, "", operators), "topic: in", "topic: steady", 1)
}

// runSteady sends a row in every steadyGap for five seconds. A row's v is its event time, and the time of its sending.
func (s *site) runSteady(file string) *steadyRun {
	s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: "steady", Partitions: steadyPartitions}))
	w := s.start(file, Options{})
	s.await(w, StatusRunning)
	time.Sleep(3*time.Second + time.Millisecond)
	run := &steadyRun{}
	count := func(req kmsg.Request) {
		if f, ok := req.(*kmsg.FetchRequest); ok && f.Topics[0].Topic == "steady" {
			run.fetches.Add(1)
		}
	}
	w.asked.Store(&count)

	var consumer sync.WaitGroup
	defer consumer.Wait()
	f := s.client.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted})
	defer f.Close()
	consumer.Go(func() { run.consume(s.t, f.Open(client.TopicPartition{Topic: "out"}, 0)) })

	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for ; run.sent < int(5*time.Second/steadyGap); run.sent++ {
		now := time.Now().UnixMilli()
		s.must(p.Append("steady", int32(run.sent%steadyPartitions), now, nil, fmt.Appendf(nil, `{"v":%d,"k":1,"at":%[1]d}`, now)))
		s.must(p.Flush(s.t.Context()))
		time.Sleep(steadyGap)
	}
	w.asked.Store(nil)
	time.Sleep(5 * time.Second)
	return run
}

func (run *steadyRun) consume(t *testing.T, results *client.Cursor) {
	var it client.Records
	for {
		got, err := results.Next(t.Context())
		if err != nil {
			return
		}
		for it.Reset(got); it.Next(); {
			var row struct{ V, N int64 }
			if err := json.Unmarshal(it.Value, &row); err != nil {
				t.Error(err)
			}
			run.counted += int(max(row.N, 1))
			run.delays = append(run.delays, time.Since(time.UnixMilli(row.V)))
		}
	}
}

// TestSteadyInputIsFetchedOnceACommit: each request of a producer brought a fetch, although results came ten times a second.
// Merely sleeping between fetches doubled the latency.
func TestSteadyInputIsFetchedOnceACommit(t *testing.T) {
	const each = "o: {from: s, filter: v >= 0}"
	for name, test := range map[string]struct {
		options, operators string
		fetches            int64
		median             time.Duration
	}{
		"filter":         {"", each, 120, 55 * time.Millisecond},
		"window":         {"", perSecond, 150, (steadyPartitions + 2) * steadyGap},
		"epoch_min 1ms":  {"epoch_min: 1ms", each, 1010, 2 * time.Millisecond},
		"epoch_min 30ms": {"epoch_min: 30ms", each, 360, 20 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				run := s.runSteady(steadyFile(test.options, test.operators))
				if n := run.fetches.Load(); n < 50 || n > test.fetches {
					t.Errorf("%d fetches for %d requests, want 50 to %d", n, run.sent, test.fetches)
				}
				slices.Sort(run.delays)
				if median := run.delays[len(run.delays)/2]; median > test.median {
					t.Errorf("the median delay is %v, want at most %v", median, test.median)
				}
			})
		})
	}
}

func TestAHeldFetchIsNoQuietPartition(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		run := s.runSteady(strings.Replace(steadyFile("", perSecond), "out_of_order: 0s", "out_of_order: 0s, idle: 1s, on_silence: advance", 1))
		if run.counted != run.sent {
			t.Errorf("the windows have %d of %d rows", run.counted, run.sent)
		}
	})
}

// Corrected windows were committed ten times a second, which cost twice the time of final ones.
func TestCorrectedWindowsCommitLessOften(t *testing.T) {
	file := strings.Replace(trickleFile("", "", "o: {from: s, "+perMinute+"}"), "{field: at, out_of_order: 0s}", "at", 1)
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(file, Options{})
		if commits := s.trickle(w, 20); commits < 20 || commits > 32 {
			t.Errorf("%d commits in 20 s, want 20 to 32", commits)
		}
		time.Sleep(3 * time.Second)
		before := len(s.results())
		s.addAt(0)
		time.Sleep(instant)
		if got := len(s.results()); got != before+1 {
			t.Errorf("a row after a quiet time gives %d results at once, want 1", got-before)
		}
	})
}
