package producertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// trial is one transaction that writes to a topic with one partition.
type trial struct {
	*testing.T
	ctx      context.Context
	conn     *client.Connection
	client   *client.Client
	topic    string // also the transactional id
	configs  map[string]string
	messages []client.Message
	gate     *gate
	producer *client.TxnProducer
}

func newTrial(test *testing.T, seeds []string, topic string) *trial {
	t := &trial{T: test, ctx: testwait.Context(test), topic: topic, configs: map[string]string{}}
	conn, err := client.Connect(t.ctx, client.ConnectOptions{Seeds: seeds})
	t.must(err)
	t.Cleanup(conn.Close)
	t.conn = conn
	t.client = client.New(conn.Cluster(), client.Options{})
	t.gate = &gate{
		Cluster: conn.Cluster(), lost: map[int]bool{},
		resume: make(chan struct{}), release: make(chan struct{}), answered: make(chan error, inFlight),
	}
	for i := range batches * perBatch {
		t.messages = append(t.messages, client.Message{TimestampMs: time.Now().UnixMilli(), Key: fmt.Append(nil, i), Value: fmt.Appendf(nil, "%-700d", i)})
	}
	return t
}

func (t *trial) createTopic() {
	t.must(t.client.EnsureTopics(t.ctx, client.TopicSpec{Name: t.topic, Partitions: 1, ReplicationFactor: 3, Configs: t.configs}))
}

// newProducer returns a producer whose batches hold perBatch of the messages.
func (t *trial) newProducer(cluster client.Cluster) *client.TxnProducer {
	o := client.TxnOptions{TransactionalID: t.topic, Timeout: 10 * time.Minute}
	o.BatchBytes = 2000
	p := client.New(cluster, client.Options{}).NewTxnProducer(o)
	t.Cleanup(func() { t.must(p.Close()) })
	t.must(p.Init(t.ctx))
	return p
}

func (t *trial) append() {
	_, err := t.producer.AppendAll(t.topic, t.messages)
	t.must(err)
}

// begin returns when the broker has stored the batches before the middle one. All but batch 0 stay in flight.
func (t *trial) begin() {
	t.createTopic()
	t.producer = t.newProducer(t.gate)
	t.append()
	for range middle - 1 {
		t.must(testwait.Receive(t, "another batch in flight", t.gate.answered))
	}
}

// finish waits until five batches are in flight, and delivers their answers. The broker must have stored
// all of the last three or, if want is not nil, none.
func (t *trial) finish(want error) {
	close(t.gate.resume)
	var outcomes []error
	for range inFlight - middle + 1 {
		outcomes = append(outcomes, testwait.Receive(t, "another batch in flight", t.gate.answered))
	}
	close(t.gate.release)
	if !errors.Is(errors.Join(outcomes...), want) || want != nil && slices.Contains(outcomes, nil) {
		t.Fatalf("the broker answered %v, want %v", outcomes, want)
	}
}

// commit expects each message once and in order.
func (t *trial) commit() {
	t.must(t.producer.End(t.ctx, true))
	var values []string
	for _, m := range t.messages {
		values = append(values, string(m.Value))
	}
	t.expect(t.producer, values...)
}

// expect compares the topic's committed values, up to the end of last's transaction.
func (t *trial) expect(last *client.TxnProducer, want ...string) {
	tp := client.TopicPartition{Topic: t.topic}
	f := t.client.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: 10 * time.Millisecond})
	defer f.Close()
	cursor := f.Open(tp, 0)
	var got []string
	var records client.Records
	end := int64(0)
	for end < last.Written(tp) || !cursor.AtEnd() {
		fetched, err := cursor.Next(t.ctx)
		t.must(err)
		for records.Reset(fetched); records.Next(); {
			got = append(got, string(records.Value))
			end = records.Offset + 1
		}
		t.must(records.Err())
	}
	if !slices.Equal(got, want) || end != last.Written(tp) {
		t.Errorf("read %.3q up to offset %d, want %.3q up to %d", got, end, want, last.Written(tp))
	}
	if t.gate.early.Load() {
		t.Error("a batch was sent too early")
	}
}

func (t *trial) must(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
