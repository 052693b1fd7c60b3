package engine

import (
	"context"
	"errors"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
)

//lint:file-ignore SA1019 This file tests the deprecated fields.

// legacySource is a log source written against Env.Cluster and Split.TopicID.
type legacySource struct {
	*memSource
	env connectors.Env
}

func (s legacySource) Splits(ctx context.Context) ([]connectors.Split, error) {
	t, err := client.New(s.env.Cluster, client.Options{}).DescribeTopic(ctx, "clicks")
	if err != nil {
		return nil, err
	}
	return []connectors.Split{{ID: "0", TopicID: t.ID}}, nil
}

func TestConnectorWithDeprecatedFields(t *testing.T) {
	t.Parallel()
	cluster := newCluster(t)
	run := func() error {
		src := &memSource{splits: rowsFor(1, 1, 100), step: 20}
		g := newTestGraph("legacy", src)
		plan := g.graph.Nodes[0].Source
		plan.Topic = "clicks"
		plan.New = func(env connectors.Env, _ []string) (connectors.Source, error) { return legacySource{src, env}, nil }
		p := openPipeline(t, g, cluster, t.TempDir())
		defer p.Close()
		return p.Run(t.Context())
	}
	if err := run(); err != nil {
		t.Fatal(err)
	}
	c := client.New(cluster, client.Options{})
	offsets, err := c.FetchOffsets(t.Context(), "legacy", true)
	if got := offsets[client.TopicPartition{Topic: "clicks"}].Offset; err != nil || got != 100 {
		t.Errorf("committed offset = %d, %v; want 100", got, err)
	}
	if err := c.DeleteTopics(t.Context(), "clicks"); err != nil {
		t.Fatal(err)
	}
	if err := run(); !errors.Is(err, client.ErrTopicRecreated) {
		t.Errorf("run over a recreated topic: %v, want ErrTopicRecreated", err)
	}
}
