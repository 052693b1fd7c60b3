package apitest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// costly is a row that takes the code below Ms milliseconds, or fails a sink until a time if that is negative.
type costly struct{ Ms int64 }

func spend(ms int64) {
	time.Sleep(time.Duration(ms) * time.Millisecond)
}

type spender struct{ operators.Operator }

func (spender) Open(*operators.Context) error           { return nil }
func (spender) Watermark(int64, operators.Output) error { return nil }
func (spender) Close() error                            { return nil }

func (spender) Process(_ int, b *columnar.Batch, out operators.Output) error {
	for row := range b.Selected() {
		spend(b.Cols[b.Schema.Index("ms")].(interface{ Value(int) int64 }).Value(int(row)))
	}
	return out.Emit(b)
}

func init() {
	type key = millrace.Key[int64, costly]
	millrace.Keyed("spend_row", func(struct{}) millrace.Process[costly, int64, costly] {
		return millrace.Process[costly, int64, costly]{Row: func(k *key, c costly) error {
			spend(c.Ms)
			k.Emit(c)
			return nil
		}}
	})
	type row struct{ K, Ms int64 }
	millrace.Keyed("pass_row", func(struct{}) millrace.Process[row, int64, row] {
		return millrace.Process[row, int64, row]{Row: func(k *millrace.Key[int64, row], r row) error {
			k.Emit(r)
			return nil
		}}
	})
	millrace.Keyed("spend_timer", func(struct{}) millrace.Process[costly, int64, costly] {
		return millrace.Process[costly, int64, costly]{
			Row: func(k *key, c costly) error {
				k.State = c.Ms
				k.SetTimer(k.Time().Add(time.Second))
				return nil
			},
			Timer: func(k *key) error {
				spend(k.State)
				k.Emit(costly{k.State})
				return nil
			},
		}
	})
	millrace.Func("spend_func", func(ms int64) int64 {
		spend(ms)
		return ms
	})
	millrace.Aggregate("spend_sum", millrace.Agg[int64, int64, int64]{
		Add: func(sum *int64, ms int64) {
			spend(ms)
			*sum += ms
		},
		Merge:  func(sum *int64, other int64) { *sum += other },
		Result: func(sum int64) int64 { return sum },
	})
	millrace.Lookup("spend_lookup", func(_ context.Context, in struct{ N, Ms int64 }) (struct{ Spent int64 }, error) {
		spend(in.Ms)
		return struct{ Spent int64 }{in.Ms}, nil
	})
	millrace.Sink("spend_sink", func(struct{}) (millrace.Writer[costly], error) {
		opened := time.Now()
		return millrace.Writer[costly]{Write: func(_ context.Context, batch []millrace.Change[costly]) error {
			for _, c := range batch {
				if time.Since(opened).Milliseconds() < -c.Row.Ms {
					return errors.New("the target is down")
				}
				spend(c.Row.Ms)
			}
			return nil
		}}, nil
	})
	operators.Register(&operators.Spec{Name: "spend_batch", Plan: func(in operators.PlanInput) (*operators.Plan, error) {
		return &operators.Plan{Output: in.Inputs[0], New: func() (operators.Operator, error) { return spender{}, nil }}, nil
	}})
}

// slowCase is a pipeline from the source s, whose node o is slow.
type slowCase struct {
	name, nodes, source string
}

const (
	stuckMs     = 120_000 // outlasts a stop
	toTopic     = "\nsinks: {out: {from: o, topic: out}}"
	byEventTime = ", event_time: {field: at, out_of_order: 20s, on_silence: advance}"
)

var (
	slowRows     = slowCase{name: "rows", nodes: "operators: {o: {from: s, spend_row: {by: [k], expire: never}}}" + toTopic}
	slowFunction = slowCase{name: "function", nodes: "operators: {o: {from: s, map: {ms: spend_func(ms)}}}" + toTopic}
	slowSum      = slowCase{name: "aggregate", nodes: "operators: {o: {from: s, aggregate: {by: [k], compute: {ms: spend_sum(ms)}}}}" + toTopic}
	slowBatches  = slowCase{name: "stateless", nodes: "operators: {o: {from: s, spend_batch: {}}}" + toTopic}
	slowSink     = slowCase{name: "sink", nodes: "sinks: {o: {from: s, spend_sink: {}}}"}
	slowLookup   = slowCase{name: "lookup", nodes: "operators: {o: {from: s, spend_lookup: {}}}" + toTopic}
)

// slowRun is the workers of a pipeline in virtual time.
type slowRun struct {
	workers []*engine.Pipeline
	stop    func() error
	logged  logBuffer
}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// backlog is the input of a slowCase.
type backlog struct {
	workers, partitions, rows int
	ms                        func(row int) int
	inFile                    bool
}

func (b backlog) line(i int) []byte {
	return fmt.Appendf(nil, `{"n":%d,"k":%d,"ms":%d,"at":%d}`, i, i%100, b.ms(i), 1_000_000+i)
}

// write returns the keys of a source that reads the backlog.
func (b backlog) write(t *testing.T, c *client.Client) string {
	succeeds(t, c.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: int32(b.partitions)}))
	if b.inFile {
		var text []byte
		for i := range b.rows {
			text = append(append(text, b.line(i)...), '\n')
		}
		path := filepath.Join(t.TempDir(), "in.jsonl")
		succeeds(t, os.WriteFile(path, text, 0o600))
		return fmt.Sprintf("file: %q", path)
	}
	producer := c.NewProducer(client.ProducerOptions{})
	for i := range b.rows {
		succeeds(t, producer.Append("in", int32(i%b.partitions), time.Now().UnixMilli(), nil, b.line(i)))
	}
	succeeds(t, producer.Flush(t.Context()))
	succeeds(t, producer.Close())
	return "topic: in"
}

func (c slowCase) run(t *testing.T, b backlog, test func(*testing.T, *slowRun)) {
	t.Run(fmt.Sprintf("%s, %d workers, %d partitions", c.name, b.workers, b.partitions), func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			node, err := log.Open(t.Context(), log.Options{
				DataDir: "log", FS: vfstest.NewMem(), Sync: log.SyncOS, Logger: slog.New(slog.DiscardHandler), Groups: log.GroupOptions{InitialDelay: -1},
			})
			succeeds(t, err)
			from := b.write(t, client.New(node.Session(log.SessionOptions{}), client.Options{}))
			text := fmt.Sprintf("pipeline: p\noptions: {workers: %d}\nsources: {s: {%s, schema: {n: int64, k: int64, ms: int64, at: timestamp(ms)}%s}}\n%s",
				b.workers, from, c.source, c.nodes)
			r := startSlowRun(t, node, text, b.workers)
			defer func() {
				if r.stop() != nil {
					time.Sleep(stuckMs * time.Millisecond)
				}
				time.Sleep(10 * time.Second) // for the last calls of a lookup, and the workers' heartbeats
				succeeds(t, node.Close(context.Background()))
			}()
			test(t, r)
		})
	})
}

func startSlowRun(t *testing.T, node *log.Node, text string, workers int) *slowRun {
	r, ended := &slowRun{}, make(chan error, workers)
	ctx, cancel := context.WithCancel(t.Context())
	for i := range workers {
		g, err := dsl.Parse("p.yaml", []byte(text), dsl.Catalog{})
		succeeds(t, err)
		p, err := engine.Open(engine.Options{
			Graph: g, Cluster: node.Session(log.SessionOptions{}), Worker: fmt.Sprint(i), StateDir: t.TempDir(), Parallelism: 2,
			Logger: slog.New(slog.NewTextHandler(&r.logged, nil)),
		})
		succeeds(t, err)
		r.workers = append(r.workers, p)
		go func() { ended <- errors.Join(p.Run(ctx), p.Close()) }()
	}
	r.stop = sync.OnceValue(func() (err error) {
		cancel()
		for range workers {
			err = errors.Join(err, <-ended)
		}
		return err
	})
	return r
}

// committed returns a number that changes with each commit of rows, results or deliveries.
func (r *slowRun) committed() (sum int64) {
	for _, p := range r.workers {
		s := p.Stats()
		sum += s.RowsIn + s.RowsWritten
		for _, n := range s.Nodes {
			sum += max(n.Remote.BacklogBytes, 0)
		}
	}
	return sum
}

// commitsOften checks the first half minute of a longer backlog.
func commitsOften(t *testing.T, r *slowRun) {
	before, at, longest := int64(0), time.Now(), time.Duration(0)
	for range 150 {
		time.Sleep(200 * time.Millisecond)
		longest = max(longest, time.Since(at))
		if now := r.committed(); now != before {
			before, at = now, time.Now()
		}
	}
	if longest > 10*time.Second {
		t.Errorf("nothing was committed for %v:\n%s", longest, &r.logged)
	}
	if len(r.workers) > 1 { // shards that wait for a delivery at a stop commit without a pause, which stops virtual time
		time.Sleep(40 * time.Second)
	}
	succeeds(t, r.stop())
	if strings.Contains(r.logged.String(), "no progress") {
		t.Errorf("slow code was called stuck:\n%s", &r.logged)
	}
}

// A callback of 20 ms committed nothing for six minutes on a backlog.
func TestSlowCodeCommitsOften(t *testing.T) {
	t.Parallel()
	b := backlog{rows: testseed.Size(25_000, 60_000), ms: func(int) int { return 20 }}
	for _, c := range []slowCase{
		slowRows, slowFunction, slowSum, slowBatches, slowSink, slowLookup,
		{"rows by event time", slowRows.nodes, byEventTime},
		{name: "timers", nodes: "operators: {o: {from: s, spend_timer: {by: [n], expire: never}}}" + toTopic},
		{"timers by event time", "operators: {o: {from: s, spend_timer: {by: [n], expire: never}}}" + toTopic, byEventTime},
		{name: "behind a keyed operator", nodes: "operators: {a: {from: s, pass_row: {by: [n], expire: never}}, o: {from: a, spend_row: {by: [k], expire: never}}}" + toTopic},
		{name: "behind a lookup", nodes: "operators: {a: {from: s, spend_lookup: {with: {ms: '0'}}}, o: {from: a, spend_row: {by: [k], expire: never}}}" + toTopic},
		{name: "in SQL", nodes: "operators: {o: {sql: 'SELECT spend_func(ms) AS ms FROM s'}}" + toTopic},
	} {
		for _, shape := range [][2]int{{1, 1}, {2, 12}, {1, 12}, {2, 1}}[:testseed.Size(2, 4)] {
			b.workers, b.partitions = shape[0], shape[1]
			b := b
			switch c {
			case slowLookup: // its calls run side by side
				b.ms = func(int) int { return 500 }
			case slowSink: // the test waits for all of its deliveries
				b.rows = 3000
			}
			c.run(t, b, commitsOften)
		}
	}
	b.workers, b.partitions = 1, 1
	b.inFile = true
	slowCase{name: "from a file", nodes: slowRows.nodes}.run(t, b, commitsOften)
}

func TestCodeThatTurnsSlowCommitsOften(t *testing.T) {
	t.Parallel()
	b := backlog{workers: 1, partitions: 1, rows: 30_000, ms: func(row int) int { return 20 * min(row/10_000, 1) }}
	for _, c := range []slowCase{slowRows, slowFunction, slowSum, slowSink} {
		c.run(t, b, func(t *testing.T, r *slowRun) {
			if c.name == slowSink.name { // its open delivery must keep its rows
				time.Sleep(20 * time.Second)
			}
			commitsOften(t, r)
		})
	}
}

// A callback that never returned left the status at running, and the log empty.
func TestStuckCodeIsNamed(t *testing.T) {
	t.Parallel()
	b := backlog{workers: 1, partitions: 1, rows: 1, ms: func(int) int { return 50_000 }}
	for _, c := range []slowCase{slowRows, slowFunction, slowSum, slowBatches, slowSink} {
		c.run(t, b, func(t *testing.T, r *slowRun) {
			time.Sleep(29 * time.Second)
			same(t, r.workers[0].Status(), engine.StatusRunning)
			time.Sleep(11 * time.Second)
			s := r.workers[0].Stats()
			same(t, s.Status, engine.StatusRetrying)
			failsWith(t, errors.New(s.Cause), " o has made no progress for 30s or more, in apitest_test.spend (slow_test.go:")
			failsWith(t, errors.New(r.logged.String()), `=o for=30s in="apitest_test.spend (slow_test.go:`)
			time.Sleep(15 * time.Second)
			same(t, r.workers[0].Status(), engine.StatusRunning)
			counted := r.workers[0].Stats().Counters["o"]["stuck_seconds"]
			if counted <= s.Counters["o"]["stuck_seconds"] {
				t.Errorf("stuck_seconds has stayed at %d", counted)
			}
			time.Sleep(time.Minute)
			same(t, r.workers[0].Stats().Counters["o"]["stuck_seconds"], counted)
			succeeds(t, r.stop())
		})
	}
	slowLookup.run(t, b, func(t *testing.T, r *slowRun) {
		time.Sleep(45 * time.Second)
		failsWith(t, errors.New(r.logged.String()), "is in apitest_test.spend (slow_test.go:")
		succeeds(t, r.stop())
		time.Sleep(time.Minute) // until the last call has returned
	})
}

func TestOutageOfASinkIsNotStuckCode(t *testing.T) {
	t.Parallel()
	slowSink.run(t, backlog{workers: 1, partitions: 1, rows: 1, ms: func(int) int { return -100_000 }}, func(t *testing.T, r *slowRun) {
		time.Sleep(2 * time.Minute)
		if logged := r.logged.String(); strings.Contains(logged, "no progress") || !strings.Contains(logged, "available again") {
			t.Errorf("the log has:\n%s", logged)
		}
	})
}

// Run had not returned 150 s after its context had ended.
func TestStopNamesStuckCode(t *testing.T) {
	t.Parallel()
	for _, c := range []slowCase{slowRows, slowFunction, slowSink} {
		for workers, after := range map[int]time.Duration{1: time.Second, 2: 40 * time.Second} {
			c.run(t, backlog{workers: workers, partitions: 2, rows: 1, ms: func(int) int { return stuckMs }}, func(t *testing.T, r *slowRun) {
				time.Sleep(after)
				var ended atomic.Bool
				time.AfterFunc(38*time.Second, func() { same(t, ended.Load(), true) }) // the command waits for 40 s
				failsWith(t, r.stop(), " o has made no progress for ")
				ended.Store(true)
			})
		}
	}
}
