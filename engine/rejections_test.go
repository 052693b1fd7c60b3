package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// picky is a log that takes no record with a certain word in a topic, and does not say
// which record it was.
type picky struct {
	client.Cluster
	topic, word string
}

func (p picky) Broker(id int32) kmsg.Requestor { return pickyBroker{p, p.Cluster.Broker(id)} }

type pickyBroker struct {
	p  picky
	to kmsg.Requestor
}

func (b pickyBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	produce, ok := req.(*kmsg.ProduceRequest)
	if !ok || !b.refuses(produce) {
		return b.to.Request(ctx, req)
	}
	resp := produce.ResponseKind().(*kmsg.ProduceResponse)
	for _, topic := range produce.Topics {
		t := kmsg.NewProduceResponseTopic()
		t.Topic, t.TopicID = topic.Topic, topic.TopicID
		for _, part := range topic.Partitions {
			a := kmsg.NewProduceResponseTopicPartition()
			a.Partition, a.ErrorCode = part.Partition, kerr.RequestTimedOut.Code
			if b.bad(topic.Topic, part.Records) {
				a.ErrorCode = kerr.InvalidRecord.Code
			}
			t.Partitions = append(t.Partitions, a)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp, nil
}

func (b pickyBroker) refuses(req *kmsg.ProduceRequest) bool {
	for _, topic := range req.Topics {
		for _, part := range topic.Partitions {
			if b.bad(topic.Topic, part.Records) {
				return true
			}
		}
	}
	return false
}

func (b pickyBroker) bad(topic string, batch []byte) bool {
	found := false
	_ = record.Each(batch, func(r *record.Record) bool {
		found = topic == b.p.topic && strings.Contains(string(r.Value), b.p.word)
		return !found
	})
	return found
}

// A row that the log refuses permanently stopped a pipeline in spite of `on_error: route`,
// and stopped it again after every restart.
func TestRefusedRowsGoToTheErrorPort(t *testing.T) {
	t.Parallel()
	for _, action := range []dsl.Action{dsl.Route, dsl.Drop, dsl.Fail} {
		t.Run(fmt.Sprint(action), func(t *testing.T) {
			src := &memSource{splits: rowsFor(4, 1, 300), step: 20}
			g := newTestGraph("refused", src)
			g.graph.Nodes[2].OnError = dsl.Policy{Action: action}
			want := closedSums(src.splits)
			word := want[len(want)/2]
			kept := slices.DeleteFunc(slices.Clone(want), func(row string) bool { return row == word })
			cluster := newCluster(t)
			p := openPipeline(t, g, picky{cluster, "out", word}, t.TempDir())
			defer p.Close()
			err := p.Run(t.Context())
			if action == dsl.Fail {
				if err == nil || !strings.Contains(err.Error(), "INVALID_RECORD") || !strings.Contains(err.Error(), "out:") {
					t.Fatalf("ended with %v, want the sink and the log's refusal", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := readTopic(t, cluster, "out"); !slices.Equal(got, kept) {
				t.Errorf("%d rows were written, want %d", len(got), len(kept))
			}
			if action == dsl.Route != (len(g.fails.rows) == 1 && strings.Contains(g.fails.rows[0], "INVALID_RECORD")) {
				t.Errorf("error rows %q", g.fails.rows)
			}
		})
	}
}

// The error row of a row that is too large quotes it, and is too large itself.
func TestErrorRowsAreCutToFit(t *testing.T) {
	t.Parallel()
	cluster := newCluster(t)
	limit := map[string]string{"max.message.bytes": "50000"}
	err := client.New(cluster, client.Options{}).EnsureTopics(t.Context(),
		client.TopicSpec{Name: "out", Partitions: 1, Configs: limit}, client.TopicSpec{Name: "bad", Partitions: 1, Configs: limit})
	if err != nil {
		t.Fatal(err)
	}
	large := strings.Repeat("x", 60_000)
	g := newTestGraph("large", &memSource{splits: [][]memRow{{{"a", 1, 10_000}, {large, 666, 10_001}, {"b", 3, 10_002}, {"end", 0, 20_000}}}, step: 5})
	g.graph.Nodes[2].OnError = dsl.Policy{Action: dsl.Route}
	errs := g.graph.Nodes[5]
	errs.OnError = dsl.Policy{Action: dsl.Fail}
	errs.Sink = &connectors.SinkPlan{Topic: "bad", Log: func(connectors.Env) (connectors.LogSink, error) { return textSink{"bad"}, nil }}
	p := openPipeline(t, g, cluster, t.TempDir())
	defer p.Close()
	if err := p.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := readTopic(t, cluster, "out"); !slices.Equal(got, []string{"a 11000 1", "b 11000 3"}) {
		t.Errorf("wrote %.100q", got)
	}
	got := readTopic(t, cluster, "bad")
	if len(got) != 1 || len(got[0]) > 10_000 || !strings.Contains(got[0], "too large") || !strings.Contains(got[0], "xxxx") {
		t.Errorf("%d error rows: %.300q", len(got), got)
	}
}
