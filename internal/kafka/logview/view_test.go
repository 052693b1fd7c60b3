package logview

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

type requestFunc func(context.Context, kmsg.Request) (kmsg.Response, error)

func (f requestFunc) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return f(ctx, req)
}

// lostNode is a cluster whose node 2 does not answer. It counts the requests to single nodes.
type lostNode struct {
	client.Cluster
	requests [3]atomic.Int32
}

func (c *lostNode) Broker(id int32) kmsg.Requestor {
	return requestFunc(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		if c.requests[id].Add(1); id == 2 {
			return nil, errors.New("connection refused")
		}
		return c.Cluster.Broker(id).Request(ctx, req)
	})
}

// kfake stands for brokers that are not Millrace nodes.
func TestAThousandTopicsWithANodeGone(t *testing.T) {
	var names []string
	for i := range 1000 {
		names = append(names, fmt.Sprint("t", i))
	}
	fake := kfake.MustCluster(kfake.NumBrokers(3), kfake.SeedTopics(1, names...))
	defer fake.Close()
	conn, err := client.Connect(t.Context(), client.ConnectOptions{Seeds: fake.ListenAddrs()})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cluster := &lostNode{Cluster: conn.Cluster()}
	v, err := Open(t.Context(), cluster, Options{Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}

	topics := v.Topics(t.Context())
	for _, topic := range topics {
		if leader := fake.LeaderFor(topic.Name, 0); (topic.Records == nil) != (leader == 2) {
			t.Fatalf("node %d leads %+v", leader, topic)
		}
	}
	if live, lost := cluster.requests[0].Load(), cluster.requests[2].Load(); len(topics) != 1000 || live != 4 || lost != 1 {
		t.Errorf("%d topics took %d requests to a live node and %d to the lost one", len(topics), live, lost)
	}
	if missing := v.Missing(); len(missing) != 1 || !strings.Contains(missing[0], "node 2 does not answer") {
		t.Errorf("missing: %q", missing)
	}
	if _, err := v.ListGroups(t.Context()); !errors.Is(err, ErrIncomplete) {
		t.Errorf("ListGroups: %v", err)
	}
	c := v.Cluster(t.Context())
	if c.Detailed || c.Partitions != 1000 || c.Nodes[0].State != clusterapi.Up || fmt.Sprint(c.Problems) != "[node 2 is unreachable]" {
		t.Errorf("%+v", c)
	}
}

func TestTimeoutLeavesAFrozenNodeBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		frozen := requestFunc(func(context.Context, kmsg.Request) (kmsg.Response, error) {
			<-t.Context().Done()
			return nil, nil
		})
		if _, err := (timed{frozen, time.Second}).Request(t.Context(), kmsg.NewPtrMetadataRequest()); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}
