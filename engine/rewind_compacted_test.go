package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const (
	keyedTotalsFile = `pipeline: p
options: {state_partitions: 3}
sources: {s: {topic: {name: keyed, changes: true}, schema: {v: int64}}}
operators: {t: {from: s, aggregate: {compute: {total: sum(v)}}}}
sinks: {o: {from: t, topic: out}}
`
	compactedGap = "some of the offsets 0 to 2 of keyed/1, compacted since the rewind"
)

// rewindKeyed sums a topic to 111, and rewinds before compaction has removed the record of 1.
func (s *site) rewindKeyed(cleanupPolicy string) {
	s.t.Helper()
	configs := map[string]string{"cleanup.policy": cleanupPolicy, "max.compaction.lag.ms": "120000"}
	s.must(s.client.CreateTopics(s.t.Context(), client.TopicSpec{Name: "keyed", Partitions: 3, Configs: configs}))
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for i, v := range []int{1, 10, 100} {
		s.must(p.Append("keyed", 1, time.Now().UnixMilli(), fmt.Append(nil, i%2), fmt.Appendf(nil, `{"v":%d}`, v)))
	}
	s.must(p.Flush(s.t.Context()))
	s.sumKeyed(nil, 111)
	s.rewindKeyedAgain(nil)
}

func (s *site) rewindKeyedAgain(policy *StatePolicy) {
	s.t.Helper()
	s.must(Rewind(s.t.Context(), s.options(keyedTotalsFile, Options{State: policy}), time.Time{}, PauseInfo{}))
}

// sumKeyed runs the pipeline until it has written a total.
func (s *site) sumKeyed(policy *StatePolicy, total int) {
	s.t.Helper()
	before := len(s.results())
	w := s.start(keyedTotalsFile, Options{State: policy})
	s.await(w, StatusRunning)
	s.awaitKeyedTotal(before, total)
	s.must(w.stop())
}

// awaitKeyedTotal waits for a total after the first results, which must have a loss unless it is 111.
func (s *site) awaitKeyedTotal(after, total int) {
	s.t.Helper()
	testwait.Until(s.t, "the total", func() bool { return slices.Contains(s.results()[after:], fmt.Sprintf(`{"total":%d}`, total)) })
	testwait.Until(s.t, "the losses of the sink", func() bool {
		published, err := outputs.Read(s.t.Context(), s.cluster, "p")
		return err == nil && len(published.Sinks) == 1 && (len(published.Sinks[0].Losses) == 0) == (total == 111)
	})
}

func (s *site) awaitCompaction() {
	s.t.Helper()
	s.setPolicy("keyed", "compact")
	time.Sleep(4 * time.Minute)
	if left := readTopic(s.t, s.cluster, "keyed"); len(left) != 2 {
		s.t.Fatalf("compaction has left %q", left)
	}
}

// holdKeyed keeps the sources of later workers from reading until release is called.
func (s *site) holdKeyed() (release func()) {
	released := make(chan struct{})
	s.tune = func(o *Options) { o.Cluster = keyedHeld{o.Cluster, released} }
	return func() { close(released) }
}

// keyedHeld delays the read_committed fetches of topic keyed.
type keyedHeld struct {
	client.Cluster
	released chan struct{}
}

func (c keyedHeld) Broker(id int32) kmsg.Requestor {
	return keyedHeld{oneBroker{c.Cluster, id}, c.released}
}

func (c keyedHeld) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	isKeyed := func(t kmsg.FetchRequestTopic) bool { return t.Topic == "keyed" }
	if fetch, ok := req.(*kmsg.FetchRequest); ok && fetch.IsolationLevel == 1 && slices.ContainsFunc(fetch.Topics, isKeyed) {
		select {
		case <-c.released:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return c.Cluster.Request(ctx, req)
}

// The log compacted a topic after a rewind, before the workers had read it again. They lowered its totals without a word.
func TestCompactionAfterARewind(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T, *site){
		"before the run": func(_ *testing.T, s *site) {
			s.awaitCompaction()
			s.refused(keyedTotalsFile, Options{}, compactedGap, "--accept-gap")
			s.sumKeyed(acceptGap, 110)
		},
		"after a second rewind": func(_ *testing.T, s *site) {
			s.rewindKeyedAgain(nil)
			s.awaitCompaction()
			s.refused(keyedTotalsFile, Options{}, compactedGap)
		},
		"before a second rewind": func(_ *testing.T, s *site) {
			s.awaitCompaction()
			s.rewindKeyedAgain(acceptGap)
			s.refused(keyedTotalsFile, Options{}, compactedGap)
			s.sumKeyed(acceptGap, 110)
		},
		"consent outlasts its run": func(_ *testing.T, s *site) {
			s.awaitCompaction()
			release := s.holdKeyed()
			w := s.start(keyedTotalsFile, Options{State: acceptGap})
			s.await(w, StatusRunning)
			s.must(w.stop())
			release()
			s.sumKeyed(nil, 110)
		},
		"during the run": func(t *testing.T, s *site) {
			release := s.holdKeyed()
			w := s.start(keyedTotalsFile, Options{})
			s.await(w, StatusRunning)
			s.awaitCompaction()
			release()
			if err := w.wait(); !strings.Contains(fmt.Sprint(err), compactedGap) || slices.Contains(s.results(), `{"total":110}`) {
				t.Fatalf("the run has written %q, and ended with %v", s.results(), err)
			}
			s.sumKeyed(acceptGap, 110)
		},
		"is put off by a minimum lag": func(_ *testing.T, s *site) {
			s.setConfig("keyed", "max.compaction.lag.ms", "600000")
			s.setConfig("keyed", "min.compaction.lag.ms", "600000")
			s.setPolicy("keyed", "compact")
			time.Sleep(9 * time.Minute)
			s.sumKeyed(nil, 111)
			s.awaitCompaction()
		},
		"after the workers have caught up": func(_ *testing.T, s *site) {
			s.sumKeyed(nil, 111)
			s.awaitCompaction()
			s.await(s.start(keyedTotalsFile, Options{}), StatusRunning)
		},
		"of a topic that is then recreated": func(t *testing.T, s *site) {
			s.awaitCompaction()
			s.must(errors.Join(s.client.DeleteTopics(t.Context(), "keyed"), s.client.CreateTopics(t.Context(), client.TopicSpec{Name: "keyed", Partitions: 3})))
			for _, policy := range []*StatePolicy{acceptGap, nil} {
				w := s.start(keyedTotalsFile, Options{State: policy})
				s.await(w, StatusRunning)
				s.must(w.stop())
			}
			s.expectLosses()
		},
	} {
		for _, policy := range []string{"compact", "delete"} {
			t.Run(name+", rewound with "+policy, func(t *testing.T) {
				inSite(t, func(t *testing.T, s *site) {
					s.rewindKeyed(policy)
					test(t, s)
				})
			})
		}
	}
}

func TestCompactionAfterARewindStopsAShard(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		file := strings.Replace(keyedTotalsFile, "options: {", "options: {workers: 3, ", 1)
		s.rewindKeyed("compact")
		release := s.holdKeyed()
		workers := s.spread(file, 0)
		s.awaitCompaction()
		release()
		testwait.Until(t, "a refusal", func() bool {
			return slices.ContainsFunc(workers, func(w *worker) bool { return w.Status() == StatusFailed })
		})
		var err error
		for _, w := range workers {
			err = errors.Join(err, w.stop())
		}
		if !strings.Contains(fmt.Sprint(err), compactedGap) || slices.Contains(s.results(), `{"total":110}`) {
			t.Fatalf("the workers have written %q, and ended with %v", s.results(), err)
		}
		s.start(file, Options{Worker: "a", State: acceptGap})
		s.awaitKeyedTotal(0, 110)
	})
}

// After a rewind, the index knew only the rows that were left. So the next one took a partial window for complete.
func TestRewindsKeepTheWindowOfACompactedRow(t *testing.T) {
	const file = `pipeline: p
sources: {s: {topic: {name: keyed, changes: true}, schema: {at: timestamp(s)}, event_time: {field: at, out_of_order: 0s, idle: never}}}
operators:
  w: {from: s, aggregate: {window: {tumbling: 1m}, compute: {n: count()}}}
sinks: {o: {from: w, topic: out}}
`
	inSite(t, func(t *testing.T, s *site) {
		configs := map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "120000"}
		s.must(s.client.CreateTopics(t.Context(), client.TopicSpec{Name: "keyed", Partitions: 1, Configs: configs}))
		p := s.client.NewProducer(client.ProducerOptions{})
		defer p.Close()
		keys := "xzyzu"
		for i, second := range []int{10, 250, 260, 360, 480} {
			s.must(p.Append("keyed", 0, time.Now().UnixMilli(), []byte{keys[i]}, fmt.Appendf(nil, `{"at":%d}`, second)))
			s.must(p.Flush(t.Context()))
		}
		expectWindows := func(starts ...string) {
			before := len(s.results())
			w := s.start(file, Options{})
			s.await(w, StatusRunning)
			testwait.Until(t, "the windows", func() bool { return len(s.results()) >= before+len(starts) })
			s.must(w.stop())
			begins := func(result, start string) bool { return strings.Contains(result, `"window_start":"1970-01-01T`+start) }
			if written := s.results()[before:]; !slices.EqualFunc(written, starts, begins) {
				t.Fatalf("the run has written %q, want the windows of %q", written, starts)
			}
		}
		expectWindows("00:00", "00:04", "00:06")
		time.Sleep(4 * time.Minute)
		for range 3 {
			s.must(Rewind(t.Context(), s.options(file, Options{State: acceptGap}), time.Time{}, PauseInfo{}))
			expectWindows("00:06")
		}
	})
}
