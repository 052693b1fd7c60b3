package state

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/statestore"
)

const rigFile = `pipeline: p
options: {state_partitions: 4}
sources: {s: {topic: in, schema: {v: int64}}}
operators: {op: {from: s, aggregate: {compute: {total: sum(v)}}}}
sinks: {o: {from: op, topic: out}}
`

var (
	all   = []int32{0, 1, 2, 3}
	quiet = slog.New(slog.DiscardHandler)
)

// rig is a log, and a model of the state that has been committed to it.
type rig struct {
	*testing.T
	broker *kfake.Cluster
	client *client.Client
	plan   *plan.Plan
	log    *committed.Log
	record committed.Record
	model  map[entry]string
}

type entry struct {
	partition int32
	ns        int64
	key       string
}

const namespaces = 3

func newRig(t *testing.T) *rig {
	t.Parallel()
	return openRig(t)
}

func openRig(t *testing.T) *rig {
	r := &rig{T: t, model: map[entry]string{}}
	g, err := dsl.Parse("p.yaml", []byte(rigFile), dsl.Catalog{})
	r.must(err)
	r.broker, err = kfake.NewCluster(kfake.NumBrokers(1))
	r.must(err)
	t.Cleanup(r.broker.Close)
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.broker.ListenAddrs()...))
	r.must(err)
	t.Cleanup(cl.Close)
	r.plan, r.client = plan.New(g), client.New(client.FromKgo(cl), client.Options{Logger: quiet})
	r.log = committed.NewLog(r.client, r.plan, false, quiet)
	r.must(r.log.EnsureTopics(t.Context(), false))
	return r
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) ends() []int64 {
	ends, err := r.log.ChangelogEnds(r.Context(), all)
	r.must(err)
	return ends
}

// testWorker is a state directory.
type testWorker struct {
	*rig
	*Stores
	disk *vfstest.Mem
}

func (r *rig) worker(disk *vfstest.Mem) *testWorker {
	if disk == nil {
		disk = vfstest.NewMem()
	}
	w := &testWorker{r, NewStores(StoresOptions{FS: disk, Dir: "/state", Plan: r.plan, Logger: quiet}), disk}
	r.Cleanup(func() { _ = w.Close() })
	return w
}

// testShard is a backend with a producer.
type testShard struct {
	*Backend
	r        *rig
	producer *client.TxnProducer
	open     map[entry]string // the model with the changes of the open epoch
}

func (w *testWorker) shard(partitions ...int32) *testShard {
	s := &testShard{r: w.rig, Backend: &Backend{Partitions: partitions, Options: Options{
		Stores: w.Stores, Parallelism: 2, Plan: w.plan, Log: w.log, Last: committed.NewEpoch(w.plan), Logger: quiet, Progress: monitor.NewProgress(w.plan.Graph, quiet),
	}}}
	var err error
	s.Cluster, err = w.client.ClusterID(w.Context())
	w.must(err)
	w.must(s.Attach(w.Context()))
	w.Cleanup(func() { _ = s.Close() })
	return s
}

// reachLastCommit gives the shard the number and the history of the last epoch.
func (s *testShard) reachLastCommit() {
	last := committed.Record{Epoch: s.r.record.Epoch, Terms: s.r.record.Terms, Names: s.Last.Names.StableNames}
	_, err := s.Last.Load(&committed.Recorded{Epoch: last})
	s.r.must(err)
	s.Last.Number.Store(last.Epoch)
}

func (s *testShard) tryLoad(ctx context.Context) error {
	s.reachLastCommit()
	s.Last.Changelog = s.r.record.Changelog
	return s.Load(ctx)
}

// load loads the state, and compares it with the model.
func (s *testShard) load() *testShard {
	s.r.Helper()
	s.r.must(s.tryLoad(s.r.Context()))
	s.check()
	return s
}

func (s *testShard) tasks() []*statestore.Task {
	_, tasks, _ := s.Of(s.Plan.Stages[0].Head)
	return tasks
}

func (s *testShard) check() {
	s.r.Helper()
	got, want := map[entry]string{}, maps.Clone(s.r.model)
	maps.DeleteFunc(want, func(e entry, _ string) bool { return !slices.Contains(s.partitions(), e.partition) })
	for _, t := range s.tasks() {
		for _, p := range t.Partitions() {
			for ns := range int64(namespaces) {
				s.r.must(t.View("op").Scan(p, ns, nil, nil, func(key, value []byte) bool {
					got[entry{p, ns, string(key)}] = string(value)
					return true
				}))
			}
		}
	}
	if !maps.Equal(got, want) {
		s.r.Fatalf("partitions %v have %d keys, which differ from the model's %d", s.partitions(), len(got), len(want))
	}
}

// loadedAt returns the offset of each partition's checkpoint, or -1.
func (s *testShard) loadedAt() []int64 {
	offsets := slices.Repeat([]int64{-1}, len(all))
	for _, t := range s.tasks() {
		for _, p := range t.Partitions() {
			if at, ok := t.Position(p); ok {
				offsets[p] = at.Offset
			}
		}
	}
	return offsets
}

// write makes random changes in each partition, and leaves their transaction open.
func (s *testShard) write(rng *rand.Rand) {
	r := s.r
	if s.producer == nil {
		s.producer = r.client.NewTxnProducer(client.TxnOptions{TransactionalID: fmt.Sprintf("%p", s), Timeout: 10 * time.Minute})
		r.Cleanup(func() { _ = s.producer.Close() })
		r.must(s.producer.Init(r.Context()))
	}
	s.open = maps.Clone(r.model)
	for _, t := range s.tasks() {
		v := t.View("op")
		if ns := rng.Int64N(4 * namespaces); ns < namespaces {
			r.must(v.Drop(ns))
			maps.DeleteFunc(s.open, func(e entry, _ string) bool { return e.ns == ns && slices.Contains(t.Partitions(), e.partition) })
		}
		for _, p := range t.Partitions() {
			for i := range 20 {
				e, value := entry{p, rng.Int64N(namespaces), fmt.Sprint(rng.IntN(30))}, fmt.Sprint(rng.Uint64())
				if rng.IntN(1000) == 0 {
					value = strings.Repeat(value, 40_000) // in pieces
				}
				if s.open[e] = value; i%4 > 0 {
					r.must(v.Put(p, e.ns, []byte(e.key), []byte(value)))
				} else {
					delete(s.open, e)
					r.must(v.Delete(p, e.ns, []byte(e.key)))
				}
			}
		}
		r.must(t.Changes(func(p int32, key, value []byte) error {
			return s.producer.Append(r.plan.ChangelogTopic(), p, 1, key, value)
		}))
	}
	r.must(s.producer.Flush(r.Context()))
}

func (s *testShard) abort() {
	s.r.must(s.producer.End(s.r.Context(), false))
	s.Abort()
}

func (s *testShard) commit() {
	r := s.r
	r.record.Format = committed.Format
	r.record.Epoch++
	r.record.Terms = committed.History{"rig": r.record.Epoch}
	record, err := json.Marshal(&r.record)
	r.must(err)
	r.must(s.producer.Append(r.plan.SplitsTopic(), 0, 1, []byte("epoch"), record))
	r.must(s.producer.Flush(r.Context()))
	r.must(s.producer.End(r.Context(), true))
	for _, p := range s.partitions() {
		written := s.producer.Written(client.TopicPartition{Topic: r.plan.ChangelogTopic(), Partition: p})
		s.Last.Changelog.Ends[p] = max(s.Last.Changelog.Ends[p], written+1)
	}
	r.model = s.open
	s.reachLastCommit()
	s.Finalize(true)
	for _, t := range s.tasks() {
		r.must(s.Checkpoint(r.plan.Stages[0].Head, t, r.record.Epoch))
	}
}

// run commits some epochs.
func (s *testShard) run(epochs int) *testShard {
	rng := rand.New(rand.NewPCG(s.r.record.Epoch, 1))
	for range epochs {
		s.write(rng)
		s.commit()
	}
	return s
}

// testFollower is a running Follow.
type testFollower struct {
	r    *rig
	stop func() error
	done chan struct{}

	mu         sync.Mutex
	want, warm []int32
	changed    chan struct{}
}

func (w *testWorker) follow(partitions ...int32) *testFollower {
	f := &testFollower{r: w.rig, want: partitions, changed: make(chan struct{}), done: make(chan struct{})}
	ctx, cancel := context.WithCancel(w.Context())
	var err error
	go func() {
		defer close(f.done)
		err = w.Follow(ctx, FollowOptions{Log: w.log, Want: f.wanted, Warm: func(warm []int32) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.warm = warm
		}})
	}()
	f.stop = func() error { cancel(); <-f.done; return err }
	w.Cleanup(func() { _ = f.stop() })
	return f
}

func (f *testFollower) wanted() ([]int32, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.want, f.changed
}

func (f *testFollower) setWant(partitions ...int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.changed)
	f.want, f.changed = partitions, make(chan struct{})
}

func (f *testFollower) awaitWarm(partitions ...int32) *testFollower {
	f.r.Helper()
	testwait.Until(f.r.T, fmt.Sprint("warm partitions ", partitions), func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return slices.Equal(f.warm, partitions)
	})
	return f
}
