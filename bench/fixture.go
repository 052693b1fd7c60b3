package main

import (
	"context"
	"errors"
	"os"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/log"
)

// partitions is the partition count of input and output topics.
const partitions = 2

// fixture is a scenario's private node and its input topics. Closing it removes the data, so that
// scenarios do not slow each other down.
type fixture struct {
	config
	scenario string
	report   *report
	data     string
	node     *log.Node
	session  client.Cluster // in-process connection to the node
	client   *client.Client
	addr     string
	inputs   map[string]bool // the topics written so far
	written  fingerprint     // of the output that was checked last
	serial   int
	serving  chan error
}

func newFixture(ctx context.Context, c config, scenario string, rep *report) (*fixture, error) {
	data, err := os.MkdirTemp(c.dir, "millrace-bench-")
	if err != nil {
		return nil, err
	}
	b := &fixture{config: c, scenario: scenario, report: rep, data: data, inputs: map[string]bool{}, serving: make(chan error, 1)}
	if b.node, err = log.Open(ctx, log.Options{DataDir: data + "/log", Sync: log.Sync(c.sync)}); err != nil {
		return nil, errors.Join(err, os.RemoveAll(data))
	}
	l, err := b.node.Listen("127.0.0.1:0")
	if err != nil {
		close(b.serving)
		return nil, errors.Join(err, b.close())
	}
	go func() { b.serving <- l.Serve(ctx) }()
	b.addr = l.Addr()
	b.session = b.node.Session(log.SessionOptions{ClientID: "bench"})
	b.client = client.New(b.session, client.Options{})
	return b, nil
}

func (b *fixture) close() error {
	err := b.node.Close(context.Background())
	<-b.serving // Close ends Serve; its error is irrelevant
	return errors.Join(err, os.RemoveAll(b.data))
}

// unique returns a name that no earlier run has used.
func (b *fixture) unique(prefix string) string {
	b.serial++
	return prefix + "-" + strconv.Itoa(b.serial)
}

// output creates an output topic.
func (b *fixture) output(ctx context.Context) (string, error) {
	topic := b.unique("out")
	return topic, b.topic(ctx, topic)
}

// topic creates a topic with unlimited retention, because the records carry old event times.
func (b *fixture) topic(ctx context.Context, name string) error {
	return b.topicOf(ctx, name, partitions)
}

// topicOf is like topic with a given number of partitions.
func (b *fixture) topicOf(ctx context.Context, name string, partitions int) error {
	forever := map[string]string{"retention.ms": "-1"}
	return b.client.EnsureTopics(ctx, client.TopicSpec{Name: name, Partitions: int32(partitions), Configs: forever})
}

// kgoClient returns a franz-go client of the node, over TCP.
func (b *fixture) kgoClient(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(b.addr)}, opts...)...)
}
