package engine

import (
	"context"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
)

// lateStart is a topicSource that starts at the end of a split, as `start: latest` does.
type lateStart struct{ topicSource }

func (s lateStart) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	if pos == nil {
		pos = binary.BigEndian.AppendUint64(nil, uint64(len(s.splits[split.Partition])))
	}
	return s.topicSource.Open(ctx, split, pos)
}

// firstRows runs a pipeline over the splits of topic clicks until all of them are read,
// and returns the row at which it began in each.
func firstRows(t *testing.T, cluster client.Cluster, name string, source func(topicSource) connectors.Source, splits [][]memRow) []int {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	first := slices.Repeat([]int{-1}, len(splits))
	ended := map[int]bool{}
	src := &memSource{splits: splits, step: 50, open: true}
	src.gate = func(split, row int) error {
		if first[split] < 0 {
			first[split] = row
		}
		if row == len(splits[split]) {
			if ended[split] = true; len(ended) == len(splits) {
				stop()
			}
		}
		return nil
	}
	c := client.New(cluster, client.Options{})
	g := newTestGraph(name, src)
	mem := g.graph.Nodes[0].Source
	mem.Origin = logOrigin("clicks")
	mem.New = func(connectors.Env, []string) (connectors.Source, error) {
		return source(topicSource{src, c, "clicks"}), nil
	}
	p := openPipeline(t, g, cluster, t.TempDir())
	defer p.Close()
	if err := p.Run(ctx); err != nil {
		t.Fatal(err)
	}
	return first
}

func clicksTopic(t *testing.T) client.Cluster {
	t.Helper()
	cluster := newCluster(t)
	if err := client.New(cluster, client.Options{}).EnsureTopics(t.Context(), client.TopicSpec{Name: "clicks", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	return cluster
}

// `start` is about where a pipeline begins. The rows that were in a partition before a
// running pipeline saw it were lost with `start: latest`.
func TestAddedPartitionsAreReadFromTheirStart(t *testing.T) {
	t.Parallel()
	cluster, splits := clicksTopic(t), rowsFor(21, 3, 500)
	late := func(s topicSource) connectors.Source { return lateStart{s} }
	if got := firstRows(t, cluster, "grown", late, splits[:2]); !slices.Equal(got, []int{500, 500}) {
		t.Fatalf("the first run began at %v", got)
	}
	if got := firstRows(t, cluster, "grown", late, splits); !slices.Equal(got, []int{500, 500, 0}) {
		t.Errorf("the second run began at %v", got)
	}
}

// A cluster forgets a group's offsets a week after its last commit. The pipeline refused
// to start then, and said that somebody had moved them.
func TestForgottenOffsets(t *testing.T) {
	t.Parallel()
	cluster, splits := clicksTopic(t), rowsFor(21, 3, 500)
	plain := func(s topicSource) connectors.Source { return s }
	firstRows(t, cluster, "quiet", plain, splits)
	forget, topic := kmsg.NewPtrOffsetDeleteRequest(), kmsg.NewOffsetDeleteRequestTopic()
	forget.Group, topic.Topic = "quiet", "clicks"
	for p := range splits {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: int32(p)})
	}
	forget.Topics = append(forget.Topics, topic)
	if resp, err := forget.RequestWith(t.Context(), cluster); err != nil || resp.ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	if got := firstRows(t, cluster, "quiet", plain, splits); !slices.Equal(got, []int{500, 500, 500}) {
		t.Errorf("the second run began at %v", got)
	}
}
