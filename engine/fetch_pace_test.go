package engine

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators"
)

// These tests run in virtual time. They count a worker's fetches, and compare when its results appear with a worker
// that neither puts off its fetches nor rests.

const (
	// eager is an option that keeps a worker at ten fetch rounds and five barriers a second.
	eager      = "epoch_max: 200ms"
	perFive    = "aggregate: {window: {tumbling: 5s}, compute: {n: count()}}"
	inOrder    = "{field: at, out_of_order: 0s}"
	paceStep   = 10 * time.Millisecond
	paceInputs = 3 // partitions
)

// paceRun is a pipeline, and its input.
type paceRun struct {
	options, eventTime, operators string
	lasts                         time.Duration
	// row returns the partition and the event time of the row at a time, both times since the start. The partition
	// is negative if there is no row.
	row func(at time.Duration) (partition int32, eventTime time.Duration)
}

// paceResult is what a run has cost, and when each of its results was committed.
type paceResult struct {
	fetches int64 // in the second half of the run
	shown   []time.Duration
}

// liveRows is a row in each step, with the present time.
func liveRows(at time.Duration) (int32, time.Duration) { return int32(at / paceStep % paceInputs), at }

func (r paceRun) run(t *testing.T, name string, result *paceResult) {
	t.Run(name, func(t *testing.T) {
		inSite(t, func(t *testing.T, s *site) {
			s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "paced", Partitions: paceInputs}))
			w := s.start(strings.NewReplacer("topic: in,", "topic: paced,", inOrder, r.eventTime).Replace(trickleFile(r.options, "", r.operators)), Options{})
			s.await(w, StatusRunning)
			var fetches atomic.Int64
			count := func(req kmsg.Request) {
				if fetch, ok := req.(*kmsg.FetchRequest); ok && fetch.Topics[0].Topic == "paced" {
					fetches.Add(1)
				}
			}
			p := s.client.NewProducer(client.ProducerOptions{})
			defer p.Close()
			time.Sleep(time.Until(virtualStart.Add(10*time.Second + 333*time.Millisecond))) // rows come between the ticks
			for at := time.Duration(0); at < r.lasts; at += paceStep {
				if at == r.lasts/2 {
					w.asked.Store(&count)
				}
				if partition, eventTime := r.row(at); partition >= 0 {
					s.must(p.Append("paced", partition, 1, nil, fmt.Appendf(nil, `{"v":%d,"k":1,"at":%d}`, at.Milliseconds(), 1_700_000_040_000+eventTime.Milliseconds())))
					s.must(p.Flush(t.Context()))
				}
				time.Sleep(paceStep)
				for int64(len(result.shown)) < w.Stats().RowsWritten {
					result.shown = append(result.shown, at)
				}
			}
			result.fetches = fetches.Load()
		})
	})
}

// beside runs the pipeline, and the same one with the option eager. It fails if a result is later by more than slack.
func (r paceRun) beside(t *testing.T, slack time.Duration) (got paceResult) {
	var want paceResult
	t.Run("runs", func(t *testing.T) {
		r.run(t, "default", &got)
		r.options = eager
		r.run(t, "eager", &want)
	})
	if len(want.shown) == 0 || len(got.shown) != len(want.shown) {
		t.Fatalf("results came at %v, want %v", got.shown, want.shown)
	}
	for i := range want.shown {
		if got.shown[i] > want.shown[i]+slack {
			t.Fatalf("results came at %v, want %v", got.shown, want.shown)
		}
	}
	return got
}

// TestFinalWindowsAreFetchedRarely: a pipeline with a result every minute fetched ten times a second.
func TestFinalWindowsAreFetchedRarely(t *testing.T) {
	const lasts, rarely, often = 22 * time.Second, 30, 100
	window := "o: {from: s, " + perFive + "}"
	withTime := func(of func(at time.Duration) time.Duration) func(time.Duration) (int32, time.Duration) {
		return func(at time.Duration) (int32, time.Duration) {
			partition, _ := liveRows(at)
			return partition, of(at)
		}
	}
	for name, test := range map[string]struct {
		eventTime, operators string
		row                  func(time.Duration) (int32, time.Duration)
		least, most          int64
	}{
		"tumbling": {inOrder, window, liveRows, 10, rarely},
		"hopping and lateness": {
			"{field: at, out_of_order: 700ms}", "o: {from: s, aggregate: {window: {hopping: {size: 10s, slide: 5s}, lateness: 1200ms}, compute: {n: count()}}}", liveRows, 10, rarely,
		},
		"a window that opens just before its end": {inOrder, "f: {from: s, filter: v % 5000 == 4950}, o: {from: f, " + perFive + "}", liveRows, 10, rarely},
		"times in whole seconds":                  {inOrder, window, withTime(func(at time.Duration) time.Duration { return at.Truncate(time.Second) }), 10, 60},
		"a partition that lags": {inOrder, window, func(at time.Duration) (int32, time.Duration) {
			partition, _ := liveRows(at)
			return partition, at - time.Duration(partition)*350*time.Millisecond
		}, 10, 50},
		"a replay":   {inOrder, window, withTime(func(at time.Duration) time.Duration { return 3 * at }), often, 200},
		"a rare row": {inOrder, "o: {from: s, filter: v % 4300 == 0}", liveRows, often, 200},
		"a session":  {inOrder, "f: {from: s, filter: v % 4300 == 0}, o: {from: f, aggregate: {by: [k], window: {session: 200ms}, compute: {n: count()}}}", liveRows, often, 200},
	} {
		t.Run(name, func(t *testing.T) {
			slack := 2 * paceStep
			if name == "a session" { // its end is known only after a barrier, of which the eager worker has more
				slack = 100 * time.Millisecond
			}
			got := paceRun{"", test.eventTime, test.operators, lasts, test.row}.beside(t, slack)
			if got.fetches < test.least || got.fetches > test.most {
				t.Errorf("%d fetches in %v, want %d to %d", got.fetches, lasts/2, test.least, test.most)
			}
		})
	}
}

func TestEpochMinKeepsTheFetchRounds(t *testing.T) {
	var got paceResult
	t.Run("runs", func(t *testing.T) {
		paceRun{"epoch_min: 100ms", inOrder, "o: {from: s, " + perMinute + "}", 10 * time.Second, liveRows}.run(t, "set", &got)
	})
	if got.fetches < 45 {
		t.Errorf("%d fetches in 5 s, want ten a second", got.fetches)
	}
}

func TestCorrectedWindowsShowWithinASecond(t *testing.T) {
	var got paceResult
	t.Run("runs", func(t *testing.T) {
		paceRun{"", "at", "o: {from: s, " + perMinute + "}", 20 * time.Second, liveRows}.run(t, "corrected", &got)
	})
	if len(got.shown) < 20 || got.fetches > 40 {
		t.Fatalf("%d fetches in 10 s, and results at %v; want at most 40, and a result each second", got.fetches, got.shown)
	}
	for i, at := range got.shown[1:] {
		if at-got.shown[i] > 900*time.Millisecond {
			t.Errorf("no result between %v and %v", got.shown[i], at)
		}
	}
}

// TestARestDelaysNoResult compares a worker that rests between rows with one that does not.
func TestARestDelaysNoResult(t *testing.T) {
	const s = time.Second
	type row struct {
		partition int32
		eventTime time.Duration
	}
	everywhere := map[time.Duration]row{0: {0, 0}, paceStep: {1, 0}, 2 * paceStep: {2, 0}}
	for name, test := range map[string]struct {
		eventTime, operators string
		later                map[time.Duration]row
		slack                time.Duration // idle splits take their steps at other moments
	}{
		"a row":      {inOrder, "o: {from: s, filter: v >= 0}", map[time.Duration]row{12340 * time.Millisecond: {1, s}}, 0},
		"corrected":  {"at", "o: {from: s, " + perFive + "}", map[time.Duration]row{12340 * time.Millisecond: {1, s}}, 0},
		"never idle": {"{field: at, out_of_order: 0s, idle: never}", "o: {from: s, " + perFive + "}", map[time.Duration]row{8 * s: {0, 6 * s}, 12 * s: {1, 6 * s}, 16 * s: {2, 6 * s}}, 0},
		"turns idle": {"{field: at, out_of_order: 0s, idle: 9s}", "o: {from: s, " + perFive + "}", map[time.Duration]row{s: {0, 6 * s}}, 0},
		"follows":    {"{field: at, out_of_order: 0s, idle: 2s}", "o: {from: s, " + perFive + "}", map[time.Duration]row{12 * s: {0, 6 * s}}, 0},
		"silence": {
			"{field: at, out_of_order: 0s, idle: 2s, on_silence: advance}", "o: {from: s, aggregate: {window: {tumbling: 15s}, compute: {n: count()}}}", nil, 500 * time.Millisecond,
		},
	} {
		t.Run(name, func(t *testing.T) {
			paceRun{"", test.eventTime, test.operators, 22 * s, func(at time.Duration) (int32, time.Duration) {
				for _, rows := range []map[time.Duration]row{everywhere, test.later} {
					if r, ok := rows[at]; ok {
						return r.partition, r.eventTime
					}
				}
				return -1, 0
			}}.beside(t, test.slack+paceStep)
		})
	}
}

// barrierCounter counts the barriers that reach an operator.
type barrierCounter struct {
	operators.Operator
	barriers *atomic.Int64
}

func (c barrierCounter) FlushEpoch(operators.Output) error {
	c.barriers.Add(1)
	return nil
}

// TestAnIdleShardRests: five barriers a second woke each of a thousand idle partitions.
func TestAnIdleShardRests(t *testing.T) {
	for options, want := range map[string]int64{"state_partitions: 1": 10, "state_partitions: 1, " + eager: 50} {
		t.Run(options, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				var barriers atomic.Int64
				s.tune = func(o *Options) {
					plan := o.Graph.Nodes[slices.IndexFunc(o.Graph.Nodes, func(n *dsl.Node) bool { return n.Name == "o" })].Op
					inner := plan.New
					plan.New = func() (operators.Operator, error) {
						op, err := inner()
						return barrierCounter{op, &barriers}, err
					}
				}
				s.await(s.start(trickleFile(options, "", "o: {from: s, "+perMinute+"}"), Options{}), StatusRunning)
				time.Sleep(time.Until(virtualStart.Add(10*time.Second + paceStep)))
				barriers.Store(0)
				time.Sleep(10 * time.Second)
				if got := barriers.Load(); got != want {
					t.Errorf("%d barriers in 10 s, want %d", got, want)
				}
			})
		})
	}
}
