package intake

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

// These tests run in virtual time, and play the pipeline's epochs themselves. Those with a pipeline are in package engine.

const topic = "p.intake.s"

// bench is one intake on a log of its own. It is also the Cluster, Ownership and Health of its receivers.
type bench struct {
	client.Cluster
	t        testing.TB
	client   *client.Client
	plan     connectors.IntakePlan
	read     atomic.Int64 // the committed offset
	down     atomic.Bool
	produces atomic.Int32
	outage   atomic.Pointer[error]
	backlog  atomic.Int64
}

func newBench(t testing.TB, p connectors.IntakePlan) *bench {
	node, err := log.Open(t.Context(), log.Options{DataDir: "log", FS: vfstest.NewMem(), Sync: log.SyncOS, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Close(context.Background()) })
	b := &bench{Cluster: node.Session(log.SessionOptions{}), t: t, plan: p}
	b.client = client.New(b, client.Options{Logger: slog.New(slog.DiscardHandler)})
	b.must(b.client.EnsureTopics(t.Context(), client.TopicSpec{Name: topic, Partitions: 1}))
	return b
}

func (b *bench) must(err error) {
	if b.t.Helper(); err != nil {
		b.t.Fatal(err)
	}
}

// start starts a worker, and returns what its receiver appends to.
func (b *bench) start() connectors.Intake {
	started, p := make(chan connectors.Intake), b.plan
	p.Receive = func(ctx context.Context, _ connectors.Env, to connectors.Intake) error {
		started <- to
		<-ctx.Done()
		return nil
	}
	n := &dsl.Node{Name: "s", Source: &connectors.SourcePlan{Intake: &p}}
	_, finish := New(Options{
		ForgetOutage: func(*dsl.Node) {},
		Plan:         plan.New(&dsl.Graph{Name: "p", Nodes: []*dsl.Node{n}}), Client: b.client, Logger: slog.New(slog.DiscardHandler),
		Running: func(context.Context) (map[*dsl.Node]plan.Intake, error) {
			return map[*dsl.Node]plan.Intake{n: {Topic: topic, Read: b.read.Load()}}, nil
		},
		AwaitLeadership: func(ctx context.Context) (context.Context, error) { return ctx, nil },
		Connector:       func(*dsl.Node) connectors.Env { return connectors.Env{}.WithService(services{b}) },
	}).Start(b.t.Context())
	b.t.Cleanup(func() { b.must(finish()) })
	return <-started
}

func (b *bench) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return link{b, b.Cluster}.Request(ctx, req)
}

func (b *bench) Broker(id int32) kmsg.Requestor { return link{b, b.Cluster.Broker(id)} }

type link struct {
	*bench
	to kmsg.Requestor
}

func (l link) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if l.down.Load() {
		return nil, errors.New("connection refused")
	}
	if _, ok := req.(*kmsg.ProduceRequest); ok {
		l.produces.Add(1)
		time.Sleep(time.Millisecond)
	}
	return l.to.Request(ctx, req)
}

type services struct{ b *bench }

func (services) UID(context.Context) (connectors.UID, error) { return connectors.UID{}, nil }
func (services) Confirm(context.Context) error               { return nil }
func (services) Snapshot(int64, int64)                       {}
func (s services) Backlog(bytes int64)                       { s.b.backlog.Store(bytes) }
func (s services) Outage(err error)                          { s.b.outage.Store(&err) }

func (b *bench) offset(at client.OffsetSpec) int64 {
	_, offset, err := extent(b.t.Context(), b.client, topic, at)
	b.must(err)
	return offset
}

func (b *bench) wantOutage(want error) {
	if b.t.Helper(); !errors.Is(*b.outage.Load(), want) {
		b.t.Fatalf("the outage is %v, want %v", *b.outage.Load(), want)
	}
}

func rows(count, size int) []connectors.IntakeRecord {
	all := make([]connectors.IntakeRecord, count)
	for i := range all {
		all[i].Value = []byte(strings.Repeat("x", size))
	}
	return all
}

func TestConcurrentRequestsShareBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, connectors.IntakePlan{Push: true, Keep: time.Hour})
		to := b.start()
		var senders sync.WaitGroup
		for range 200 { // 2 MB, for a topic that takes batches of 1 MB
			senders.Go(func() {
				if err := to.Append(t.Context(), rows(10, 1000), nil); err != nil {
					t.Error(err)
				}
			})
		}
		if senders.Wait(); b.offset(client.HighWatermark) != 2000 || b.produces.Load() > 5 {
			t.Errorf("%d records in %d batches", b.offset(client.HighWatermark), b.produces.Load())
		}
	})
}

func TestPushFailsWhileTheLogIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, connectors.IntakePlan{Push: true, Keep: time.Hour})
		to := b.start()
		b.must(to.Append(t.Context(), rows(1, 1), nil))
		b.down.Store(true)
		for range 3 {
			if err := to.Append(t.Context(), rows(1, 1), nil); !errors.Is(err, connectors.ErrTransient) {
				t.Fatal(err)
			}
			b.wantOutage(errNoAnswer)
		}
		b.down.Store(false)
		time.Sleep(time.Minute)
		b.wantOutage(nil)
		if b.must(to.Append(t.Context(), rows(1, 1), nil)); b.offset(client.HighWatermark) != 2 {
			t.Errorf("%d records are stored", b.offset(client.HighWatermark))
		}
	})
}

func TestBacklogCountsTheRecordsOfOtherWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, connectors.IntakePlan{Push: true, Keep: time.Hour, MaxBacklog: 500_000})
		b.must(b.start().Append(t.Context(), rows(600, 1000-recordOverhead), nil))
		if err := b.start().Append(t.Context(), rows(1, 1), nil); !errors.Is(err, errFull) || b.backlog.Load() != 600_000 {
			t.Fatalf("%v, with a backlog of %d", err, b.backlog.Load())
		}
		b.read.Store(600)
		time.Sleep(time.Minute)
		if b.wantOutage(nil); b.backlog.Load() != 0 {
			t.Errorf("the backlog is %d", b.backlog.Load())
		}
	})
}

func TestOwnerWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, connectors.IntakePlan{Keep: time.Hour, MaxBacklog: 1000})
		to, appended := b.start(), make(chan error)
		b.must(to.Append(t.Context(), rows(1, 1000), nil))
		go func() { appended <- to.Append(t.Context(), rows(1, 1), nil) }()
		time.Sleep(time.Minute)
		b.wantOutage(errFull)
		b.read.Store(b.offset(client.HighWatermark))
		b.must(<-appended)
		b.wantOutage(nil)
	})
}

func TestTrimKeepsWhatIsUnreadOrYoung(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, connectors.IntakePlan{Push: true, Keep: 10 * time.Minute})
		to := b.start()
		expect := func(after time.Duration, start int64) {
			t.Helper()
			if time.Sleep(after); b.offset(client.Earliest) != start {
				t.Fatalf("the intake starts at %d, want %d", b.offset(client.Earliest), start)
			}
		}
		b.must(to.Append(t.Context(), rows(10, 1), nil))
		b.read.Store(4)
		expect(9*time.Minute, 0)
		expect(3*time.Minute, 4)
		b.must(to.Append(t.Context(), rows(10, 1), nil))
		b.read.Store(20)
		expect(2*time.Minute, 10)
		expect(10*time.Minute, 20)
	})
}

func TestRecordThatTheTopicRefusesIsAFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, connectors.IntakePlan{Keep: time.Hour})
		b.must(b.start().Append(t.Context(), rows(1, 2<<20), []byte{}))
		var keys []string
		b.must(scan(t.Context(), b.client, topic, 0, 2, func(r *record.Record) bool {
			keys = append(keys, string(r.Key))
			return true
		}))
		if len(keys) != 2 || !strings.HasPrefix(keys[0], "fault:") || !strings.Contains(keys[0], "max.message.bytes") || b.start().Cursor() == nil {
			t.Errorf("the keys are %q", keys)
		}
	})
}

func BenchmarkPush(b *testing.B) {
	to, request := newBench(b, connectors.IntakePlan{Push: true, Keep: time.Hour, MaxBacklog: 1 << 40}).start(), rows(5000, 100)
	b.SetBytes(5000 * 100)
	b.ReportAllocs()
	for b.Loop() {
		if err := to.Append(b.Context(), request, nil); err != nil {
			b.Fatal(err)
		}
	}
}

// A webhook that was sent again with its Idempotency-Key counted twice.
func TestARepeatedRequestIsStoredOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, connectors.IntakePlan{Push: true})
		send := func(to connectors.Intake, key, content byte) error {
			id := make([]byte, connector.RequestKeyBytes+connector.RequestContentBytes)
			id[0], id[len(id)-1] = key, content
			parts := []connectors.IntakePart{{Name: []byte(connector.IntakeRequestPart), Value: id}}
			return to.Append(t.Context(), []connectors.IntakeRecord{{Value: []byte("a")}, {Value: []byte("b"), Parts: parts}}, nil)
		}
		first := b.start()
		var senders sync.WaitGroup
		for i := range byte(12) {
			senders.Go(func() {
				if err := send(first, i/4, 0); err != nil {
					t.Error(err)
				}
			})
		}
		senders.Wait()
		second := b.start() // another worker, or the next run
		b.must(errors.Join(send(second, 0, 0), send(second, 3, 0), send(first, 3, 0), send(first, 2, 0)))
		if err := send(second, 1, 9); !errors.Is(err, connector.ErrKeyReused) {
			t.Errorf("a key with other content: %v", err)
		}
		if _, end, err := extent(t.Context(), b.client, topic, client.HighWatermark); err != nil || end != 8 {
			t.Errorf("four requests of two rows took %d offsets, %v", end, err)
		}
	})
}

func TestOnlyTheKeysOfTheLastRecordsAreKept(t *testing.T) {
	k := requestKeys{contents: map[requestKey]requestContent{}}
	for i, offset := range []int64{0, 1, keyedRecords} {
		k.add(requestID{key: requestKey{byte(i)}}, offset)
	}
	if _, kept := k.contents[requestKey{0}]; kept || len(k.contents) != 2 || len(k.order) != 2 {
		t.Errorf("the keys are %v", k.order)
	}
}
