package outputs

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/log/client"
)

// sampledOffsets is how far before the end of a partition CheckKeys looks. Some offsets are markers of transactions.
const sampledOffsets = 16

// DroppedKeys returns the warnings that apply if the records of a source have keys: one for each sink that writes
// their rows to a topic without any. Behind an operator that groups rows, their keys no longer mean anything.
func DroppedKeys(g *dsl.Graph, source *dsl.Node) (found []TopicWarning) {
	if source.Source == nil || connectors.LogTopic(source.Source) == "" {
		return nil
	}
	ways := map[*dsl.Node]way{source: selects} // has each node that the rows reach
	for _, n := range g.Nodes {
		reached, worst := false, selects
		for _, e := range slices.Concat(n.Inputs...) {
			was, has := ways[e.From]
			reached = reached || has && e.Schema() != dsl.ErrorSchema && !e.From.IsLate(e.Port)
			worst = min(worst, was)
		}
		switch {
		case !reached || n.Table != nil:
		case n.Kind == dsl.Operator && (n.Op.Key == nil || n.Op.PassesThrough):
			ways[n] = min(worst, wayThrough(n))
		case n.Kind == dsl.Sink && n.Verb == "topic" && n.Key == nil && n.Forwards == nil:
			found = append(found, droppedKeys(source, n, worst))
		}
	}
	return found
}

// way is what operators do to the records of a source, from the worst to the best for forwarding them.
type way int

const (
	moves way = iota
	edits
	selects
)

func wayThrough(n *dsl.Node) way {
	switch {
	case n.Op.Key != nil || !n.Op.InPlace:
		return moves
	case !n.Op.PassesThrough || n.PartOf != "":
		return edits
	}
	return selects
}

func droppedKeys(source, sink *dsl.Node, rows way) TopicWarning {
	w := TopicWarning{Sink: sink, Rule: "key-dropped",
		Problem: fmt.Sprintf("it drops the keys of topic %s, so the records of one key can lose their order", connectors.LogTopic(source.Source)),
		Fix:     "name a column in the sink's key (the source's record: {k: key} makes one), or write key: [] if you want none"}
	switch rows {
	case selects:
		w.Fix = "set forward: true under the sink's topic to pass records unchanged, " + w.Fix
	case edits:
		w.Fix = "set forward: true under the sink's topic and give the sink a format to replace only the values, " + w.Fix
	}
	return w
}

// CheckKeys returns the DroppedKeys of the sources whose latest records have keys. It skips topics that it cannot read.
func CheckKeys(ctx context.Context, c *client.Client, g *dsl.Graph) (found []TopicWarning) {
	for _, n := range g.Nodes {
		if dropped := DroppedKeys(g, n); dropped != nil && hasKeys(ctx, c, connectors.LogTopic(n.Source)) {
			found = append(found, dropped...)
		}
	}
	return found
}

func hasKeys(ctx context.Context, c *client.Client, topic string) (keyed bool) {
	t, err := c.DescribeTopic(ctx, topic)
	if err != nil {
		return false
	}
	starts, ends, err := logrange.Bounds(ctx, c, client.HighWatermark, logrange.Partitions(topic, len(t.Partitions))...)
	if err != nil {
		return false
	}
	for tp, end := range ends {
		starts[tp] = max(starts[tp], end-sampledOffsets)
	}
	_ = logrange.Reader{Client: c}.Read(ctx, starts, ends, func(_ client.TopicPartition, r *client.Records) error {
		keyed = keyed || r.Key != nil
		return nil
	})
	return keyed
}

// checkPartitions finds a sink that forwards keys to other partitions than Kafka's partitioner would choose, unless
// its file says which it wants.
func checkPartitions(ctx context.Context, c *client.Client, n *dsl.Node) (found []TopicWarning) {
	if n.Kind != dsl.Sink || n.Forwards == nil || n.Sink.Topic == "" || n.Config.Values["partition_by"].Set {
		return nil
	}
	to, err := c.DescribeTopic(ctx, n.Sink.Topic)
	if err != nil || len(to.Partitions) == 0 {
		return nil
	}
	for _, source := range n.Forwards {
		if from, err := c.DescribeTopic(ctx, source); err == nil && len(from.Partitions)%len(to.Partitions) != 0 {
			found = append(found, TopicWarning{n, "partitions",
				fmt.Sprintf("topic %s has %d partitions and %s has %d, so forwarded keys do not lie where Kafka's partitioner would put them", to.Name, len(to.Partitions), source, len(from.Partitions)),
				"under the sink's topic, set partition_by: key to put them there, or partition_by: input to keep each partition together"})
		}
	}
	return found
}
