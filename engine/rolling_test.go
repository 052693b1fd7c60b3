package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log"
)

// An edition is a version of a pipeline that copies each row with the edition's name, and sums by key.
// Editions with another factor have another shape, and need a rebuild.
type edition struct {
	name            string
	workers, factor int
}

func (e edition) file() string {
	return fmt.Sprintf(`pipeline: p
options: {workers: %d, state_partitions: 4, epoch_min: 100ms, epoch_max: 500ms}
sources: {s: {topic: in, schema: {id: int64, k: int64}}}
operators:
  signed: {from: s, map: {id: id, edition: "'%s'"}}
  sums: {from: s, aggregate: {by: [k], compute: {total: sum(id * %d)}}}
sinks:
  copies: {from: signed, topic: copies}
  totals: {from: sums, topic: totals}
`, e.workers, e.name, e.factor)
}

const fleetPartitions, fleetKeys = 4, 13

// fleet is a log in virtual time with workers. Rows arrive all the while.
type fleet struct {
	*testing.T
	node    *log.Node
	client  *client.Client
	started int // workers

	written  atomic.Int64 // rows; their IDs count from 0
	endInput func()
	messages strings.Builder
	logger   *slog.Logger // writes to messages
}

func inFleet(t *testing.T, test func(f *fleet)) {
	skipIfShort(t)
	inVirtualTime(t, func(t *testing.T, node *log.Node) {
		f := &fleet{T: t, node: node, client: client.New(node.Session(log.SessionOptions{}), client.Options{})}
		f.logger = slog.New(slog.NewTextHandler(&f.messages, nil))
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(f.messages.String())
			}
		})
		noError(t, f.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: fleetPartitions}, client.TopicSpec{Name: "copies", Partitions: 1}))
		ctx, cancel := context.WithCancel(t.Context())
		var feeding sync.WaitGroup
		feeding.Go(func() { f.feed(ctx) })
		f.endInput = func() { cancel(); feeding.Wait() }
		defer f.endInput()
		test(f)
	})
}

func (f *fleet) feed(ctx context.Context) {
	p := f.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for wait.For(ctx, 300*time.Millisecond) == nil {
		for partition := range int32(fleetPartitions) {
			id := f.written.Add(1) - 1
			row := fmt.Appendf(nil, `{"id":%d,"k":%d}`, id, id%fleetKeys)
			if err := errors.Join(p.Append("in", partition, time.Now().UnixMilli(), nil, row), p.Flush(context.Background())); err != nil {
				f.Error(err)
			}
		}
	}
}

// process is a worker of a fleet, and its way to the log.
type process struct {
	client.Cluster
	*Pipeline
	dead   atomic.Bool
	cancel context.CancelFunc
	wait   func() error
}

func (p *process) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return mortal{p.Cluster, p}.Request(ctx, req)
}

func (p *process) Broker(id int32) kmsg.Requestor { return mortal{p.Cluster.Broker(id), p} }

type mortal struct {
	to kmsg.Requestor
	p  *process
}

func (m mortal) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if m.p.dead.Load() {
		return nil, client.ErrClosed
	}
	return m.to.Request(ctx, req)
}

func (p *process) stop() error {
	p.cancel()
	return p.wait()
}

func (p *process) kill() {
	p.dead.Store(true)
	p.cancel()
}

// start starts a worker under a new name and with an empty disk.
func (f *fleet) start(e edition) *process {
	f.started++
	return f.startAs(fmt.Sprint("w", f.started), e)
}

func (f *fleet) startAs(name string, e edition) *process {
	f.Helper()
	if e.factor != 1 {
		return f.startFile(name, e.file(), []string{"sums"})
	}
	return f.startFile(name, e.file(), nil)
}

func (f *fleet) startFile(name, file string, rebuild []string) *process {
	f.Helper()
	g, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{})
	noError(f.T, err)
	p := &process{Cluster: f.node.Session(log.SessionOptions{})}
	o := Options{Graph: g, Cluster: p, Worker: name, FS: vfstest.NewMem(), StateDir: "state", Parallelism: 1, Logger: f.logger.With("worker", name)}
	o.State = &StatePolicy{Rebuild: rebuild}
	p.Pipeline, err = Open(o)
	noError(f.T, err)
	ctx, cancel := context.WithCancel(f.Context())
	result := make(chan error, 1)
	go func() { result <- errors.Join(p.Run(ctx), p.Close()) }()
	p.cancel, p.wait = cancel, sync.OnceValue(func() error { return <-result })
	f.Cleanup(func() { o.Logger.Info("the worker has ended", "error", p.stop()) })
	return p
}

// spread starts as many workers as an edition asks for, and waits until they share the pipeline.
func (f *fleet) spread(e edition) (workers []*process) {
	f.Helper()
	for range e.workers {
		workers = append(workers, f.start(e))
	}
	f.awaitShards(e.workers)
	return workers
}

// until has a limit of its own, in virtual time, and looks rarely: each look reads whole topics.
func (f *fleet) until(what string, holds func() bool) {
	f.Helper()
	for deadline := time.Now().Add(45 * time.Second); !holds(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.Fatalf("still waiting for %s\nlayouts: %v\nworkers: %+v", what, f.layouts(), f.workers())
		}
	}
}

func (f *fleet) workers() []membership.Worker {
	workers, err := membership.Describe(f.Context(), f.client, "p")
	noError(f.T, err)
	return workers
}

// layouts returns all that have been committed.
func (f *fleet) layouts() (all []layout.Layout) {
	if _, err := f.client.DescribeTopic(f.Context(), "p.splits"); err != nil {
		return nil
	}
	eachRecord(f.T, f.client.Cluster(), "p.splits", true, func(key, value string, _ bool) {
		if key == committed.LayoutKey {
			all = append(all, layout.Layout{})
			noError(f.T, json.Unmarshal([]byte(value), &all[len(all)-1]))
		}
	})
	return all
}

// awaitShards waits until that many shards have a worker each, and results flow.
func (f *fleet) awaitShards(shards int) {
	f.Helper()
	f.until(fmt.Sprint(shards, " shards"), func() bool {
		var last *layout.Layout
		if all := f.layouts(); len(all) > 0 {
			last = &all[len(all)-1]
		}
		running := slices.DeleteFunc(f.workers(), func(w membership.Worker) bool { return w.Why != "" })
		return last.Count() == shards && last.Distributed() == (shards > 1) && len(running) == shards
	})
	f.flows()
}

// copies returns the sorted IDs in topic copies, and the editions that have written it, in turn.
func (f *fleet) copies() (ids []int64, editions string) {
	eachRecord(f.T, f.client.Cluster(), "copies", true, func(_, value string, _ bool) {
		var row struct {
			ID      int64
			Edition string
		}
		noError(f.T, json.Unmarshal([]byte(value), &row))
		if ids = append(ids, row.ID); !strings.HasSuffix(editions, row.Edition) {
			editions += row.Edition
		}
	})
	slices.Sort(ids)
	return ids, editions
}

// flows waits until rows that are written from now on have been copied from every partition.
func (f *fleet) flows() {
	f.Helper()
	want := f.written.Load() + 2*fleetPartitions
	f.until("results", func() bool {
		ids, _ := f.copies()
		return int64(len(ids)) >= want && ids[want-1] <= want-1
	})
}

// expect ends the input. Every row must have been copied once, by these editions in turn, and summed once.
func (f *fleet) expect(editions string, factor int) {
	f.Helper()
	f.flows()
	f.endInput()
	var ids []int64
	want, got := map[int64]int64{}, map[int64]int64{}
	for id := range f.written.Load() {
		ids, want[id%fleetKeys] = append(ids, id), want[id%fleetKeys]+id*int64(factor)
	}
	f.until(fmt.Sprint("the totals ", want), func() bool {
		eachRecord(f.T, f.client.Cluster(), "totals", true, func(_, value string, deleted bool) {
			var row struct{ K, Total int64 }
			if !deleted {
				noError(f.T, json.Unmarshal([]byte(value), &row))
				got[row.K] = row.Total
			}
		})
		return maps.Equal(got, want)
	})
	if copied, by := f.copies(); !slices.Equal(copied, ids) || by != editions {
		f.Errorf("%s have copied %d rows, want %s and %d", by, len(copied), editions, len(ids))
	}
}

func TestRollingUpdate(t *testing.T) {
	for _, test := range []struct {
		workers, factor int
		how             string
	}{
		{2, 1, "kill"}, {3, 2, "stop first"}, {4, 1, "start first"},
		{2, 1, "stop first"}, {2, 2, "start first"}, {3, 1, "stop first"}, {3, 2, "kill"}, {2, 2, "kill"}, {4, 2, "stop first"},
	}[:testseed.Size(1, 9)] {
		t.Run(fmt.Sprintf("%d workers, factor %d, %s", test.workers, test.factor, test.how), func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				next := edition{"B", test.workers, test.factor}
				for _, old := range f.spread(edition{"A", test.workers, 1}) {
					switch test.how {
					case "stop first":
						noError(f.T, old.stop())
						f.startAs(old.options.Worker, next)
					case "start first":
						f.start(next)
						f.until("the new worker", func() bool { return len(f.workers()) > test.workers })
						noError(f.T, old.stop())
					case "kill":
						old.kill()
						f.startAs(old.options.Worker, next)
					}
					f.flows()
				}
				f.awaitShards(test.workers)
				f.expect("AB", test.factor)
			})
		})
	}
}

// Workers are replaced in any order, and the next step does not wait for the last to have had its effect.
func TestHastyRollingUpdate(t *testing.T) {
	testseed.Slow(t)
	for seed := range testseed.Range(5) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				random := rand.New(rand.NewPCG(seed, 0))
				pause := func() { time.Sleep(time.Duration(random.Int64N(int64(time.Millisecond) << random.IntN(13)))) }
				old := f.spread(edition{"A", 2 + random.IntN(3), 1})
				next := edition{"B", 1 + random.IntN(4), 1 + random.IntN(2)}
				var stopping sync.WaitGroup
				for _, i := range random.Perm(len(old)) {
					end := func() {
						stopping.Go(func() {
							if err := old[i].stop(); err != nil {
								f.Error(err)
							}
						})
					}
					if next.factor == 1 && random.IntN(3) == 0 {
						end = old[i].kill
					}
					steps := []func(){end, func() { f.start(next) }}
					for _, step := range random.Perm(2) {
						steps[step]()
						pause()
					}
				}
				stopping.Wait()
				f.awaitShards(min(next.workers, len(old)))
				f.expect("AB", next.factor)
			})
		})
	}
}

// The limits are in virtual time, so they cover the protocol's waits and none of the work.
func TestResultsFlowAgainOnAStandby(t *testing.T) {
	for index := range testseed.Size(1, 2) {
		for how, limit := range map[string]time.Duration{"stop": 3 * time.Second, "kill": 10 * time.Second} {
			t.Run(fmt.Sprint(how, " shard ", index), func(t *testing.T) {
				inFleet(t, func(f *fleet) {
					workers := f.spread(edition{"A", 2, 1})
					f.start(edition{"A", 2, 1})
					time.Sleep(2 * time.Second)
					holder := workers[slices.IndexFunc(f.workers(), func(w membership.Worker) bool { return slices.Contains(w.Assigned, index) })]
					began := time.Now()
					if how == "kill" {
						holder.kill()
					} else {
						noError(f.T, holder.stop())
					}
					if f.flows(); time.Since(began) > limit {
						f.Errorf("results flow again after %v", time.Since(began))
					}
					f.expect("A", 1)
				})
			})
		}
	}
}

func TestAStrayVersionChangesNothing(t *testing.T) {
	testseed.Slow(t)
	inFleet(t, func(f *fleet) {
		f.spread(edition{"B", 2, 1})
		layouts := len(f.layouts())
		stray := f.startAs("a", edition{"A", 4, 1})
		time.Sleep(5 * time.Second)
		if w := f.workers()[0]; stray.Status() != StatusStandby || len(w.Assigned) > 0 || !strings.Contains(w.Why, "start it with the others' file") {
			f.Errorf("the stray worker is %s: %+v", stray.Status(), w)
		}
		noError(f.T, stray.stop())
		if f.expect("B", 1); len(f.layouts()) != layouts {
			f.Errorf("the layouts are %v", f.layouts())
		}
	})
}

func TestChangingWorkersIsARescale(t *testing.T) {
	testseed.Slow(t)
	inFleet(t, func(f *fleet) {
		workers := []*process{f.start(edition{"A", 1, 1}), f.start(edition{"A", 1, 1}), f.start(edition{"A", 1, 1})}
		f.awaitShards(1)
		for _, value := range []int{3, 2, 1} {
			for i, old := range workers {
				noError(f.T, old.stop())
				workers[i] = f.startAs(old.options.Worker, edition{"A", value, 1})
				f.flows()
			}
			f.awaitShards(value)
		}
		f.expect("A", 1)
	})
}

func TestANewVersionAfterACrash(t *testing.T) {
	crash := func(f *fleet) {
		for _, w := range f.spread(edition{"A", 2, 1}) {
			w.kill()
		}
	}
	t.Run("drains the same shape", func(t *testing.T) {
		inFleet(t, func(f *fleet) {
			crash(f)
			f.spread(edition{"B", 2, 1})
			f.expect("AB", 1)
		})
	})
	t.Run("rebuilds with another", func(t *testing.T) {
		testseed.Slow(t)
		inFleet(t, func(f *fleet) {
			crash(f)
			f.spread(edition{"B", 2, 2})
			f.expect("AB", 2)
		})
	})
}

func TestACauseThatEndsTwoShardsIsNamedOnce(t *testing.T) {
	other := fmt.Errorf("shard 1: %w", errors.New("refused"))
	for want, first := range map[string]error{
		"refused":                     errors.New("refused"),
		"disk full\nshard 1: refused": errors.New("disk full"),
		"shard 1: refused":            nil,
	} {
		if got := joinFailures(first, other); got.Error() != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
