package client

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

func grow(t *testing.T, cluster Cluster, topic string, partitions int32) {
	t.Helper()
	req, change := kmsg.NewPtrCreatePartitionsRequest(), kmsg.NewCreatePartitionsRequestTopic()
	change.Topic, change.Count, req.TimeoutMillis = topic, partitions, 10_000
	req.Topics = append(req.Topics, change)
	if resp, err := req.RequestWith(testwait.Context(t), cluster); err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
}

// A pipeline ended 30 s after its topic had got another partition: the new one was seen,
// and then asked for by metadata that did not know it.
func TestPartitionsAddedAfterTheFirstUse(t *testing.T) {
	t.Parallel()
	eachCluster(t, topics{"t": 1}, func(t *testing.T, cluster Cluster) {
		c, ctx := newTestClient(cluster), testwait.Context(t)
		p := c.NewProducer(ProducerOptions{})
		defer p.Close()
		f := c.NewFetcher(FetcherOptions{})
		defer f.Close()
		write := func(part int32) {
			t.Helper()
			if err := p.Append("t", part, 0, nil, []byte("v")); err != nil {
				t.Fatal(err)
			}
			if err := p.Flush(ctx); err != nil {
				t.Fatal(err)
			}
		}
		write(0)
		if _, err := c.ListOffsets(ctx, Earliest, TopicPartition{"t", 0}); err != nil {
			t.Fatal(err)
		}
		grow(t, cluster, "t", 4)
		// Each of the three finds the topic changed by itself.
		if at, err := newTestClient(cluster).ListOffsets(ctx, Earliest, TopicPartition{"t", 1}); err != nil || at[TopicPartition{"t", 1}] != 0 {
			t.Errorf("a new client: %v, %v", at, err)
		}
		if at, err := c.ListOffsets(ctx, Earliest, TopicPartition{"t", 3}); err != nil || at[TopicPartition{"t", 3}] != 0 {
			t.Errorf("offsets: %v, %v", at, err)
		}
		write(3)
		if got, err := f.Open(TopicPartition{"t", 3}, 0).Next(ctx); err != nil || got.Next != 1 {
			t.Errorf("fetched %+v, %v", got, err)
		}
		if _, err := c.ListOffsets(ctx, Earliest, TopicPartition{"t", 4}); !errors.Is(err, ErrUnknownTopic) {
			t.Errorf("a partition that nobody added: %v", err)
		}
	})
}

func TestPartitionsAddedBeforeTheFirstWrite(t *testing.T) {
	eachCluster(t, topics{"t": 1}, func(t *testing.T, cluster Cluster) {
		c, ctx := newTestClient(cluster), testwait.Context(t)
		p := c.NewProducer(ProducerOptions{})
		defer p.Close()
		if n, err := p.Partitions(ctx, "t"); n != 1 || err != nil {
			t.Fatal(n, err)
		}
		grow(t, cluster, "t", 3)
		if err := p.Append("t", 2, 0, nil, []byte("v")); err != nil {
			t.Fatal(err)
		}
		if err := p.Flush(ctx); err != nil {
			t.Fatal(err)
		}
		if got, _ := readAll(t, c, ReadCommitted, TopicPartition{"t", 2}, 0); len(got) != 1 {
			t.Errorf("%d records", len(got))
		}
		if n, err := p.Partitions(ctx, "t"); n != 3 || err != nil {
			t.Errorf("%d partitions, %v", n, err)
		}
	})
}
