package engine

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

// leasesFile reports the devices whose last lease has ended, v seconds after virtualStart.
const leasesFile = `
pipeline: p
options: {state_partitions: 3, workers: 3}
sources: {rows: {topic: events, schema: {k: int64, v: int64}}}
operators:
  dated: {from: rows, set: {at: 'timestamp("2026-01-01T00:00:00Z") + duration("1s") * v'}}
  leases: {from: dated, aggregate: {by: [k], compute: {ends: max(at)}}}
  ended: {from: leases, filter: ends < now()}
  devices: {from: ended, map: {k: k}}
sinks: {out: {from: devices, topic: out}}`

// brake slows down the reader of partition 1.
type brake struct {
	until   atomic.Int64 // it reads nothing before this second
	perRead time.Duration
}

type brakedSource struct {
	connectors.Source
	*brake
}

type brakedReader struct {
	connectors.Reader
	*brake
	next time.Time
}

func (s *site) addBrake() *brake {
	b := &brake{}
	s.tune = func(o *Options) {
		plan := o.Graph.Nodes[0].Source
		create := plan.New
		plan.New = func(env connectors.Env, want []string) (connectors.Source, error) {
			src, err := create(env, want)
			return brakedSource{src, b}, err
		}
	}
	return b
}

func (s brakedSource) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	r, err := s.Source.Open(ctx, split, pos)
	if split.Partition != 1 {
		return r, err
	}
	return &brakedReader{Reader: r, brake: s.brake}, err
}

func (r *brakedReader) Read(ctx context.Context) (*connectors.Read, error) {
	if err := wait.For(ctx, max(untilSecond(int(r.until.Load())), time.Until(r.next))); err != nil {
		return nil, err
	}
	r.next = time.Now().Add(r.perRead)
	return r.Reader.Read(ctx)
}

func untilSecond(second int) time.Duration {
	return time.Until(virtualStart.Add(time.Duration(second) * time.Second))
}

// lease writes a row for each device. Its timestamp tells nothing.
func (s *site) lease(partition int32, ends int, devices ...int) {
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, k := range devices {
		s.must(p.Append("events", partition, virtualStart.Add(-time.Hour).UnixMilli(), nil, fmt.Appendf(nil, `{"k":%d,"v":%d}`, k, ends)))
	}
	s.must(p.Flush(s.t.Context()))
}

// expectEverWritten waits until a second, and checks all records of the sink.
func (s *site) expectEverWritten(second int, want ...string) {
	s.t.Helper()
	time.Sleep(untilSecond(second))
	var got []string
	eachRecord(s.t, s.cluster, "out", true, func(_, value string, _ bool) { got = append(got, value) })
	if !slices.Equal(got, want) {
		s.t.Fatalf("after %d s the sink has %q, want %q", second, got, want)
	}
}

// A restart reported healthy devices as silent, since now() went to the present before their heartbeats were read.
func TestClockWaitsForUnreadInput(t *testing.T) {
	for _, workers := range []int{1, 3} {
		for _, cause := range []string{"first start", "restart in the first backlog", "restart", "pause", "outage"} {
			t.Run(fmt.Sprint(cause, " on ", workers), func(t *testing.T) {
				inSpreadSite(t, func(t *testing.T, s *spreadSite) {
					b := s.addBrake()
					var running []*worker
					start := func() {
						if workers > 1 {
							running = s.spread(leasesFile, 0)
						} else {
							running = []*worker{s.start(leasesFile, Options{})}
						}
					}
					stop := func() {
						for _, w := range running {
							s.must(w.stop())
						}
					}
					s.lease(0, 60, 0, 1, 2, 3, 4, 5)
					if !strings.Contains(cause, "first") {
						start()
					}
					s.expectEverWritten(30)
					goOn := start
					switch cause {
					case "restart":
						stop()
					case "pause":
						s.pause()
						goOn = s.resume
					case "outage":
						goOn = func() {}
					}
					b.until.Store(100)
					s.expectEverWritten(50)
					s.lease(1, 1000, 1, 2, 3, 4, 5)
					s.expectEverWritten(65)
					goOn()
					if cause == "restart in the first backlog" {
						s.expectEverWritten(80)
						stop()
						start()
					}
					s.expectEverWritten(99)
					s.expectEverWritten(103, `{"k":0}`)
				})
			})
		}
	}
}

func TestClockFollowsABacklogThatGrows(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		s.addBrake().perRead = 2 * time.Second
		s.lease(0, 10, 0)
		w := s.start(leasesFile, Options{})
		const seconds, perSecond = 30, 4000
		for second := range seconds {
			time.Sleep(untilSecond(second))
			s.lease(1, second+3, slices.Repeat([]int{1}, perSecond)...)
		}
		if read := w.Stats().RowsIn; read > seconds*perSecond*2/3 {
			t.Fatalf("it has read %d rows, so it is not behind", read)
		}
		s.expectEverWritten(seconds, `{"k":0}`)
	})
}

// A count of the last minute must not add the rows of a stop to those that should have left meanwhile.
func TestRecentRowsJumpAfterAStop(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		file := strings.NewReplacer("topic: in, schema: {", "topic: events, schema: {k: int64, ", "at <= now() and ", "").Replace(recentFile)
		s.lease(0, 1, 0)
		b := s.addBrake()
		w := s.start(file, Options{})
		s.expectRecent(10, 1)
		s.must(w.stop())
		s.lease(0, 100, 0)
		s.lease(0, 190, 0)
		s.lease(1, 195, 0)
		b.until.Store(220)
		s.expectRecent(200, 1)
		w = s.start(file, Options{})
		s.expectRecent(210, 1)
		s.must(w.stop())
		s.start(file, Options{})
		s.expectRecent(219, 1)
		s.expectRecent(222, 190, 195)
		s.expectRecent(252, 195)
	})
}

func TestClockWaitsBehindAFullSink(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		r := s.addRemote()
		r.fail(connectors.Transient(os.ErrDeadlineExceeded))
		b := s.addBrake()
		s.lease(0, 20, 0, 1)
		s.start(strings.Replace(leasesFile, "sinks: {", "sinks: {o: {from: rows, remote: {backlog: 1}}, ", 1), Options{})
		s.expectEverWritten(10)
		b.until.Store(150)
		s.lease(1, 1000, 1)
		s.expectEverWritten(30)
		r.fail(nil)
		s.expectEverWritten(149)
		s.expectEverWritten(153, `{"k":0}`)
	})
}

func TestClockWaitsForFiles(t *testing.T) {
	for name, c := range map[string]struct{ files, brake, reported int }{
		"to their end":         {2, 30, 30},
		"for a minute at most": {2, 500, 60},
		"that share tasks":     {100, 0, 10},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				dir := t.TempDir()
				for i := range c.files {
					s.must(os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".jsonl")), []byte(`{"k":0,"v":10}`+"\n"), 0o600))
				}
				if c.brake > 0 {
					s.addBrake().until.Store(int64(c.brake))
				}
				s.start(strings.Replace(leasesFile, "topic: events", `file: {path: "*.jsonl", follow: true}`, 1), Options{Dir: dir})
				s.expectEverWritten(c.reported - 1)
				s.expectEverWritten(c.reported+3, `{"k":0}`)
			})
		})
	}
}

// Tickets were reported as overdue and then withdrawn, since now() did not wait for the backlog of their replies.
func TestClockWaitsForTheOtherInputOfAJoin(t *testing.T) {
	const file = `
pipeline: p
options: {state_partitions: 3, workers: 3}
sources:
  replies: {topic: events, schema: {k: int64, v: int64}}
  tickets: {topic: in, schema: {k: int64, deadline: timestamp(s)}}
operators:
  overdue:
    sql:
      query: SELECT k FROM tickets t WHERE deadline < now() AND NOT EXISTS (SELECT 1 FROM replies r WHERE r.k = t.k)
      keep_rows: true
sinks: {out: {from: overdue, topic: out}}`
	for _, workers := range []int{1, 3} {
		t.Run(fmt.Sprint(workers, " workers"), func(t *testing.T) {
			inSpreadSite(t, func(t *testing.T, s *spreadSite) {
				b := s.addBrake()
				for k := range 3 {
					s.addText(fmt.Sprintf(`{"k":%d,"deadline":%d}`, k, virtualStart.Unix()+60))
				}
				var running []*worker
				if workers > 1 {
					running = s.spread(file, 0)
				} else {
					running = []*worker{s.start(file, Options{})}
				}
				s.expectEverWritten(30)
				b.until.Store(100)
				s.expectEverWritten(50)
				s.lease(1, 0, 1, 2)
				s.expectEverWritten(99)
				isNamed := func(d Delay) bool { return d.Source == "replies" && strings.Contains(d.Reason, "now()") }
				if !slices.ContainsFunc(running, func(w *worker) bool { return slices.ContainsFunc(w.Stats().Delays, isNamed) }) {
					t.Errorf("the delays are %+v", running[0].Stats().Delays)
				}
				time.Sleep(untilSecond(105))
				if got := s.results(); len(got) != 1 || !strings.Contains(got[0], `"k":0`) {
					t.Errorf("the sink has had %q", got)
				}
			})
		})
	}
}
