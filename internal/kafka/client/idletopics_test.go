package client

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log"
)

func TestIdleTopicsAreForgotten(t *testing.T) {
	ctx, c := testwait.Context(t), newTestClient(openNode(t).Session(log.SessionOptions{}))
	p := newTxn(t, c, "hourly")
	commit := func(value string, topics, wantKnown int) {
		t.Helper()
		var err error
		for i := range topics {
			name := fmt.Sprint("hour-", i)
			err = errors.Join(err, c.EnsureTopics(ctx, TopicSpec{Name: name, Partitions: 1}), p.Append(name, 0, 1, nil, []byte(value)))
		}
		if err := errors.Join(err, p.End(ctx, true), p.AwaitVisible(ctx)); err != nil {
			t.Fatal(err)
		}
		if known := len(*p.a.topics.Load()); known != wantKnown {
			t.Fatalf("after %q the producer knows %d topics, want %d", value, known, wantKnown)
		}
	}
	commit("first", fewTopics+1, fewTopics+1)
	commit("soon", 1, fewTopics+1)
	for _, topic := range *p.a.topics.Load() {
		topic.queues[0].used = topic.queues[0].used.Add(-topicIdleTime)
	}
	commit("next day", 1, 1)
	commit("again", 2, 2)
	if got, _ := readAll(t, c, ReadCommitted, TopicPartition{Topic: "hour-1"}, 0); !slices.Equal(got, []string{"first", "again"}) {
		t.Errorf("the topic that has returned has %q", got)
	}
}
