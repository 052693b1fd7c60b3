package log

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	logclient "github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	_ "github.com/millrace/millrace/operators/builtin"
)

// flow feeds numbered rows into topic "in" with an idempotent producer, and checks that each
// comes out of every output topic exactly once for a read_committed consumer.
type flow struct {
	t        *testing.T
	consumer *kgo.Client
	seen     map[string]map[int64]bool // by output
	fed      atomic.Int64
	stop     func()
}

func newFlow(t *testing.T, c *testCluster, outputs ...string) *flow {
	f := &flow{t: t, seen: map[string]map[int64]bool{}}
	for _, topic := range append(outputs, "in") {
		create(t, c.node(1).Session(SessionOptions{}), topic, 3)
	}
	for _, topic := range outputs {
		f.seen[topic] = map[int64]bool{}
	}
	impatient := kgo.RequestTimeoutOverhead(time.Second)
	f.consumer = c.client(kgo.ConsumeTopics(outputs...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), impatient, kgo.MetadataMaxAge(200*time.Millisecond))
	producer := c.client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), impatient, kgo.MetadataMaxAge(200*time.Millisecond))
	f.stop = inBackground(t, func(ctx context.Context) {
		for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			producer.Produce(t.Context(), &kgo.Record{Topic: "in", Value: fmt.Appendf(nil, `{"n":%d}`, f.fed.Add(1))}, nil)
		}
	})
	return f
}

// inBackground runs f until stop or the end of the test.
func inBackground(t *testing.T, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { f(ctx) })
	stop = func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return stop
}

// await returns once every output has the rows fed so far, and more further ones.
func (f *flow) await(more int64) {
	f.t.Helper()
	ctx, last := within(f.t), f.fed.Load()+more
	for topic, seen := range f.seen {
		for n := int64(1); n <= last; n++ {
			for !seen[n] {
				if ctx.Err() != nil {
					f.t.Fatalf("row %d of %d has not reached %s", n, last, topic)
				}
				f.consumer.PollFetches(ctx).EachRecord(f.note)
			}
		}
	}
}

func (f *flow) note(r *kgo.Record) {
	var row struct{ N int64 }
	if err := json.Unmarshal(r.Value, &row); err != nil || f.seen[r.Topic][row.N] {
		f.t.Fatalf("%s/%d at %d: %s is invalid or came twice", r.Topic, r.Partition, r.Offset, r.Value)
	}
	f.seen[r.Topic][row.N] = true
}

// copyInTransactions copies "in" to a topic as a group's member, and aborts now and then. No
// error may reach it but those of a dead node: franz-go gives up when it has asked one for a
// coordinator twice in a row, or when its coordinator has just left the metadata. It then starts
// again, as an application would.
func copyInTransactions(t *testing.T, c *testCluster, topic string, versions *kversion.Versions) {
	opts := []kgo.Opt{kgo.SeedBrokers(c.addrs()...), kgo.MaxVersions(versions),
		kgo.TransactionalID(keyLedBy(c, topicname.TransactionState, topic, 1)),
		kgo.ConsumerGroup(keyLedBy(c, topicname.ConsumerOffsets, topic, 2)), kgo.ConsumeTopics("in"), kgo.SessionTimeout(10 * time.Second),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.MetadataMinAge(10 * time.Millisecond), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.RequestRetries(400)}
	inBackground(t, func(ctx context.Context) {
		for {
			err := copyUntilError(ctx, topic, opts)
			if ctx.Err() != nil {
				return
			}
			if op, ok := errors.AsType[*net.OpError](err); (!ok || op.Op != "dial") && err.Error() != "unknown broker" {
				t.Errorf("copy to %s: %v", topic, err)
				return
			}
			t.Logf("the copy to %s starts again: %v", topic, err)
		}
	})
}

func copyUntilError(ctx context.Context, topic string, opts []kgo.Opt) error {
	s, err := kgo.NewGroupTransactSession(opts...)
	if err != nil {
		return err
	}
	defer s.Close()
	_, _, err = s.Client().ProducerID(ctx) // ends the predecessor's transaction, which may block the offsets
	for i := 1; err == nil; i++ {
		records := s.PollFetches(ctx).Records()
		for j, r := range records {
			records[j] = &kgo.Record{Topic: topic, Value: r.Value}
		}
		if err = cmp.Or(ctx.Err(), s.Begin(), s.ProduceSync(ctx, records...).FirstErr()); err == nil {
			_, err = s.End(ctx, i%4 != 0)
		}
	}
	return err
}

// First the transactions' coordinator fails, then that of the groups, each with a third of
// the partitions.
func TestTransactionsThroughFailovers(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	c := newCluster(t, 3, spreadLeaders)
	f := newFlow(t, c, "version1", "version2")
	copyInTransactions(t, c, "version1", kversion.V3_7_0())
	copyInTransactions(t, c, "version2", kversion.Stable())
	for i := range int32(6) {
		f.await(6)
		c.crash(1 + i%3)
		f.await(6)
		c.start(1 + i%3)
		c.awaitInSync()
	}
	f.stop()
	f.await(0)
}

// cable carries the connections of a node's clients until it is pulled. From then on it
// drops all bytes, as a lost machine does.
type cable struct {
	net.Listener
	pulled atomic.Bool
}

func (c *cable) serve(ctx context.Context, node string) {
	var wg sync.WaitGroup
	defer wg.Wait()
	context.AfterFunc(ctx, func() { _ = c.Close() })
	for {
		in, err := c.Accept()
		if err != nil {
			return
		}
		context.AfterFunc(ctx, func() { _ = in.Close() })
		if out, err := net.Dial("tcp", node); err == nil {
			context.AfterFunc(ctx, func() { _ = out.Close() })
			wg.Go(func() { c.carry(in, out) })
			wg.Go(func() { c.carry(out, in) })
		}
	}
}

func (c *cable) carry(from, to net.Conn) {
	for buf := make([]byte, 32<<10); ; {
		n, err := from.Read(buf)
		if err != nil || c.pulled.Load() {
			return
		}
		_, _ = to.Write(buf[:n])
	}
}

func runPipeline(t *testing.T, name, output string, on logclient.Cluster) {
	graph, err := dsl.Parse(name, fmt.Appendf(nil, `
pipeline: %s
sources:
  rows: {topic: in, schema: {n: int64}}
sinks:
  out: {from: rows, topic: %s, key: n}
`, name, output), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	p, err := engine.Open(engine.Options{Graph: graph, Cluster: on, StateDir: "state", FS: vfstest.NewMem(),
		Epoch: 50 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	if err != nil {
		t.Fatal(err)
	}
	inBackground(t, func(ctx context.Context) {
		if err := errors.Join(p.Run(ctx), p.Close()); err != nil {
			t.Errorf("pipeline %s: %v", name, err)
		}
	})
}

// Node 3, which coordinates both pipelines' groups, vanishes without closing a connection.
// A Produce to it would time out only after this test.
func TestPipelinesOutliveAMachine(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	third := &cable{Listener: l}
	c := newCluster(t, 3, shortSessions, spreadLeaders, func(o *Options) {
		if o.NodeID == 3 {
			o.Advertised = l.Addr().String()
		}
	})
	inBackground(t, func(ctx context.Context) { third.serve(ctx, c.addr(3)) })
	conn, err := logclient.Connect(within(t), logclient.ConnectOptions{Seeds: []string{l.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	f := newFlow(t, c, "embedded", "remote")
	runPipeline(t, keyLedBy(c, topicname.ConsumerOffsets, "embedded", 3), "embedded", c.node(1).Session(SessionOptions{}))
	runPipeline(t, keyLedBy(c, topicname.ConsumerOffsets, "remote", 3), "remote", conn.Cluster())
	f.await(6)
	for topic := range c.image().Topics() {
		if n := len(topic.Partitions[0].Replicas); n != 3 {
			t.Errorf("%s has %d replicas", topic.Name, n)
		}
	}

	third.pulled.Store(true)
	c.Isolate(3)
	f.await(30)
	f.stop()
	f.await(0)
}
