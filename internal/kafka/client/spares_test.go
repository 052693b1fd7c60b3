package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A shard's rows arrived only after its source's long poll had ended, because both used one connection.
func TestLongPollsDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, "t"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "u", "p"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	polls := make(chan struct{}, 100)
	fake.ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		polls <- struct{}{}
		return nil, nil, false
	})
	c, ctx := newTestClient(FromKgo(kgoClient(t, fake, kgo.SASL(plain.Auth{User: "u", Pass: "p"}.AsMechanism())))), testwait.Context(t)
	var last *Cursor
	for partition := range int32(4) {
		f := c.NewFetcher(FetcherOptions{MaxWait: time.Hour})
		defer f.Close()
		last = f.Open(TopicPartition{"t", partition}, 0)
		testwait.Receive(t, fmt.Sprintf("poll %d to reach the broker", partition), polls)
	}
	p := c.NewProducer(ProducerOptions{})
	defer p.Close()
	if err := errors.Join(p.Append("t", 3, 0, nil, []byte("x")), p.Flush(ctx)); err != nil {
		t.Fatal(err)
	}
	if _, err := last.Next(ctx); err != nil {
		t.Fatal(err)
	}
}

// A coordinator may hold InitProducerId until the last transaction is complete, and JoinGroup until
// all members have joined. Offsets without a generation are accepted meanwhile.
func TestCommitsPassAHeldInitAndJoin(t *testing.T) {
	commit := func(t *testing.T, p *TxnProducer) {
		at := map[TopicPartition]Committed{{"in", 0}: {Offset: 1, LeaderEpoch: -1}}
		ctx := testwait.Context(t)
		if err := errors.Join(p.CommitOffsets(ctx, GroupMeta{Group: "g", Generation: -1}, at), p.End(ctx, true)); err != nil {
			t.Fatal(err)
		}
	}
	inBackground := func(t *testing.T, request func(context.Context)) {
		var wg sync.WaitGroup
		t.Cleanup(wg.Wait)
		wg.Go(func() { request(t.Context()) })
	}
	t.Run("init", func(t *testing.T) {
		t.Parallel()
		fake, cluster := fakeKafka(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "in"))
		c, held := newTestClient(cluster), make(chan struct{})
		p := newTxn(t, c, "p/0")
		fake.ControlKey(kmsg.InitProducerID.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			close(held)
			fake.SleepControl(func() { <-t.Context().Done() })
			return nil, nil, false
		})
		other := c.NewTxnProducer(TxnOptions{TransactionalID: "p/1"})
		inBackground(t, func(ctx context.Context) { _ = errors.Join(other.Init(ctx), other.Close()) })
		<-held
		commit(t, p)
	})
	t.Run("join", func(t *testing.T) {
		t.Parallel()
		c, ctx := newTestClient(served(t, openNode(t))), testwait.Context(t)
		if err := c.EnsureTopics(ctx, TopicSpec{Name: "in", Partitions: 1}); err != nil {
			t.Fatal(err)
		}
		options := GroupOptions{Group: "g", Instance: "a", Topics: []string{"in"}, Heartbeat: 10 * time.Millisecond}
		first := c.NewGroup(options)
		defer first.Close(ctx)
		gen, err := first.Join(ctx)
		if err != nil {
			t.Fatal(err)
		}
		options.Instance = "b"
		inBackground(t, func(ctx context.Context) { _, _ = c.NewGroup(options).Join(ctx) })
		<-gen.Lost() // the rebalance waits for the first member
		commit(t, newTxn(t, c, "p/0"))
		if members, err := c.DescribeGroup(ctx, "g"); err != nil || len(members) != 2 || members[0].Instance == members[1].Instance {
			t.Errorf("the members are %+v, %v", members, err)
		}
		if members, err := c.DescribeGroup(ctx, "none"); err != nil || len(members) != 0 {
			t.Errorf("a group that does not exist has the members %+v, %v", members, err)
		}
	})
}
