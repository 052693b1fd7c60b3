package ask_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/log"

	_ "github.com/millrace/millrace/connectors/generate"
	_ "github.com/millrace/millrace/connectors/stdout"
	_ "github.com/millrace/millrace/operators/builtin"
)

const (
	partitions = 2
	// compaction is long enough for the log to roll a segment and compact it.
	compaction = 20 * time.Second
)

// fixture is a node in virtual time, on which a test writes the sinks of the pipeline p in its place.
type fixture struct {
	*testing.T
	dir     string
	node    *log.Node
	cluster *observed
	client  *client.Client
	writer  *client.TxnProducer
	outputs *outputs.Outputs
	memory  *held.Store
}

func onLog(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, outputs: outputs.None("p"), memory: held.NewStore(1 << 20)}
		f.dir = t.TempDir()
		f.start()
		defer f.stop()
		f.must(f.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "p.pipeline-status", Partitions: 1}))
		test(f)
	})
}

func (f *fixture) start() {
	var err error
	f.node, err = log.Open(f.Context(), log.Options{DataDir: f.dir, Sync: "os", Authorize: true, SuperUsers: []string{"User:admin"}, Logger: slog.New(slog.DiscardHandler)})
	f.must(err)
	f.cluster = &observed{Cluster: f.node.Session(log.SessionOptions{Principal: log.EnginePrincipal})}
	f.connect()
}

func (f *fixture) stop() {
	_ = f.writer.Close()
	f.writer = nil
	_ = f.node.Close(context.Background())
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// connect replaces the clients, which remember a topic's ID.
func (f *fixture) connect() {
	if f.writer != nil {
		_ = f.writer.Close()
	}
	f.client = client.New(f.cluster.Cluster, client.Options{})
	f.writer = f.client.NewTxnProducer(client.TxnOptions{TransactionalID: "p/0"})
	f.must(f.writer.Init(f.Context()))
}

// addTable adds a sink with the key k and the value v. Its topic loses tombstones at the second compaction.
func (f *fixture) addTable(name string) {
	f.createTopic(name, "compact,delete")
	sink := outputs.Sink{Name: name, Topic: name, Table: true}
	sink.Format, sink.Key = "json", []string{"k"}
	sink.Columns = []outputs.Column{{Name: "k", Type: "string"}, {Name: "v", Type: "string"}}
	f.outputs.Sinks = append(f.outputs.Sinks, sink)
	f.describe()
}

func (f *fixture) createTopic(name, policy string) {
	f.must(f.client.EnsureTopics(f.Context(), topicSpec(name, policy)))
}

func topicSpec(name, policy string) client.TopicSpec {
	return client.TopicSpec{Name: name, Partitions: partitions, Configs: map[string]string{
		"cleanup.policy": policy, "segment.ms": "1000", "delete.retention.ms": "1", "min.cleanable.dirty.ratio": "0",
	}}
}

func (f *fixture) describe() {
	value, err := f.outputs.Encode()
	f.must(err)
	f.must(f.writer.Append("p.pipeline-status", 0, time.Now().UnixMilli(), []byte(outputs.Key), value))
	f.end(true)
}

// write adds rows to the open transaction: KEY=VALUE, or KEY for a tombstone.
func (f *fixture) write(topic string, rows ...string) {
	for _, row := range rows {
		key, text, set := strings.Cut(row, "=")
		var value []byte
		if set {
			value = fmt.Appendf(nil, `{"k":%q,"v":%q}`, key, text)
		}
		f.must(f.writer.Append(topic, record.Partition([]byte(key), partitions), time.Now().UnixMilli(), []byte(key), value))
	}
	f.must(f.writer.Flush(f.Context()))
}

func (f *fixture) end(commit bool) {
	f.must(f.writer.Flush(f.Context()))
	f.must(f.writer.End(f.Context(), commit))
	f.must(f.writer.AwaitVisible(f.Context()))
}

func (f *fixture) commit(topic string, rows ...string) {
	f.write(topic, rows...)
	f.end(true)
}

// answer is all that a query returns.
type answer struct {
	rows, pipeline string
	ask.Summary
	err error
}

func (a answer) String() string {
	return fmt.Sprintf("%s%+v %v\n%s", a.rows, a.Summary, a.err, a.pipeline)
}

func query(ctx context.Context, q ask.Query, env ask.Env) (a answer) {
	plan, err := ask.Topic(ctx, q, env)
	if err != nil {
		return answer{err: err}
	}
	var rows bytes.Buffer
	a.Summary, a.err = plan.Run(ctx, ask.NewWriter(&rows, "csv", false, nil))
	a.rows = rows.String()
	a.pipeline, _ = plan.Pipeline()
	return a
}

// ask runs a query with the fixture's memory.
func (f *fixture) ask(q ask.Query) answer {
	return query(f.Context(), q, ask.Env{Cluster: f.cluster, Memory: f.memory, TempDir: f.TempDir()})
}

// check compares a query with one that reads the log, and returns its answer.
func (f *fixture) check(q ask.Query) answer {
	f.Helper()
	want := query(f.Context(), q, ask.Env{Cluster: f.cluster.Cluster, TempDir: f.TempDir()})
	got := f.ask(q)
	want.Read = got.Read
	if got.String() != want.String() {
		f.Fatalf("%+v\nfrom memory: %v\nfrom the log: %v", q, got, want)
	}
	return got
}

// observed is a cluster that counts the bytes fetched, and can change requests and responses.
type observed struct {
	client.Cluster
	fetched atomic.Int64
	before  func(kmsg.Request)                // may be nil
	after   func(kmsg.Request, kmsg.Response) // may be nil
}

type observedBroker struct {
	*observed
	to kmsg.Requestor
}

func (o *observed) Broker(id int32) kmsg.Requestor { return observedBroker{o, o.Cluster.Broker(id)} }

func (o *observed) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return observedBroker{o, o.Cluster}.Request(ctx, req)
}

func (b observedBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if b.before != nil {
		b.before(req)
	}
	resp, err := b.to.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	if fetched, ok := resp.(*kmsg.FetchResponse); ok {
		for _, t := range fetched.Topics {
			for _, p := range t.Partitions {
				b.fetched.Add(int64(len(p.RecordBatches)))
			}
		}
	}
	if b.after != nil {
		b.after(req, resp)
	}
	return resp, nil
}
