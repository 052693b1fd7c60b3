package queue

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Otherwise the record of a slow job would go to a second member.
func TestADeliveryRenewsItsLock(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := testwait.Context(t)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "jobs"),
		kfake.BrokerConfigs(map[string]string{"group.share.record.lock.duration.ms": "1000"}))
	must(err)
	defer cluster.Close()
	waiting, renewed := context.WithCancel(ctx)
	defer renewed()
	cluster.ControlKey(kmsg.ShareAcknowledge.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if req.(*kmsg.ShareAcknowledgeRequest).IsRenewAck {
			renewed()
		}
		return nil, nil, false
	})

	conn, err := client.Connect(ctx, client.ConnectOptions{Seeds: cluster.ListenAddrs()})
	must(err)
	defer conn.Close()
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	must(err)
	defer producer.Close()
	m, err := Join(conn, Options{Group: "workers", Topic: "jobs", Batch: 1, Unconfirmed: func(client.TopicPartition, error) {}})
	must(err)
	defer m.Leave()
	for accepted := 0; accepted == 0; { // the group starts at the end, whenever it first fetches
		must(producer.ProduceSync(ctx, &kgo.Record{Topic: "jobs"}).FirstErr())
		accepted, err = m.Take(ctx, func(client.TopicPartition, *client.Records) error {
			if <-waiting.Done(); ctx.Err() != nil {
				return errors.New("the lock was never renewed")
			}
			return nil
		})
		must(err)
	}
}
