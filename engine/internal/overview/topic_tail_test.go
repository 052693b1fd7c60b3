package overview

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/kafka/client"
)

func TestTailFindsAKeyBeforeItsWindow(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "t"))
	must(err)
	defer broker.Close()
	conn, err := client.Connect(t.Context(), client.ConnectOptions{Seeds: broker.ListenAddrs()})
	must(err)
	defer conn.Close()
	c := client.New(conn.Cluster(), client.Options{})
	topic, err := c.DescribeTopic(t.Context(), "t")
	must(err)
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()

	follower := tail{keys: []string{"a", "b"}, window: 2}
	for _, step := range []struct {
		write [2][]string // by partition; a record's key is its first letter
		want  string      // the last a and b of both
	}{
		{[2][]string{{"a1", "b1", "x", "x"}, {"a2", "x", "b2", "a3"}}, "a1b1a3b2"},
		{[2][]string{{"b4"}, {"a5", "x", "x"}}, "a1b4a5b2"},
		{want: "a1b4a5b2"},
	} {
		for partition, values := range step.write {
			for _, v := range values {
				must(p.Append("t", int32(partition), 1, []byte(v[:1]), []byte(v)))
			}
		}
		must(p.Flush(t.Context()))
		must(follower.catchUp(t.Context(), c, topic, 2))
		got := ""
		for partition := range 2 {
			got += string(follower.last(partition, "a").value) + string(follower.last(partition, "b").value)
		}
		if got != step.want {
			t.Errorf("after %v: %s, want %s", step.write, got, step.want)
		}
	}
}
