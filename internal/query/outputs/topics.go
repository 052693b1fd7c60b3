package outputs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/newtopic"
)

// TopicFinding says that an existing topic does not fit the sink that writes it.
type TopicFinding struct {
	Sink         *dsl.Node
	Rule         string // of lint
	Problem, Fix string
	Refuses      bool // the sink would lose rows, so the pipeline must not run
}

func (f TopicFinding) String() string { return "sink " + f.Sink.Name + ": " + f.Problem + "; " + f.Fix }

// CheckTopics finds the existing topics that would lose a table's rows, or do not fit the records that are forwarded to them.
func CheckTopics(ctx context.Context, c *client.Client, g *dsl.Graph) (found []TopicFinding) {
	for _, n := range g.Nodes {
		if n.Kind != dsl.Sink || n.Sink.Topic == "" {
			continue
		}
		if n.Table != nil {
			found = append(found, checkTableTopic(ctx, c, g.Name, n)...)
		}
		for _, input := range n.Forwards {
			found = append(found, checkPartitions(ctx, c, n, input)...)
			found = append(found, checkLimits(ctx, c, n, input)...)
		}
	}
	return found
}

func checkTableTopic(ctx context.Context, c *client.Client, pipeline string, n *dsl.Node) []TopicFinding {
	topic := n.Sink.Topic
	configs, err := c.TopicConfigs(ctx, topic)
	if errors.Is(err, client.ErrNotAuthorized) {
		return hiddenSettings(n, topic, "nothing checks that it keeps the table's rows")
	}
	if err != nil || !client.Expires(configs) || replacesFinalResults(ctx, c, pipeline, n) {
		return nil
	}
	return []TopicFinding{{Sink: n, Rule: "setup", Refuses: true,
		Problem: fmt.Sprintf("topic %s has cleanup.policy=%s and a retention, which would delete the table's rows that do not change", topic, configs["cleanup.policy"]),
		Fix:     fmt.Sprintf("run `millrace config set topic/%s cleanup.policy=compact`", topic)}}
}

// replacesFinalResults reports whether corrected windows are to replace a stream in a sink's topic, which turns on compaction.
func replacesFinalResults(ctx context.Context, c *client.Client, pipeline string, sink *dsl.Node) bool {
	if !sink.TakesCorrections {
		return false
	}
	last, err := Read(ctx, c.Cluster(), pipeline)
	return err == nil && slices.ContainsFunc(last.Sinks, func(s Sink) bool { return s.Topic == sink.Sink.Topic && !s.Table })
}

func hiddenSettings(sink *dsl.Node, topic, effect string) []TopicFinding {
	return []TopicFinding{{Sink: sink, Rule: "topic-settings",
		Problem: fmt.Sprintf("the pipeline may not read the settings of topic %s, so %s", topic, effect),
		Fix:     "run `millrace acl create --allow User:NAME --operation describe_configs --topic " + topic + "`"}}
}

// checkLimits finds a topic that refuses records which its input takes.
func checkLimits(ctx context.Context, c *client.Client, n *dsl.Node, input string) []TopicFinding {
	from, err := c.TopicConfigs(ctx, input)
	if errors.Is(err, client.ErrNotAuthorized) {
		return hiddenSettings(n, input, "a new topic for its records is neither compacted nor trimmed")
	}
	topic := n.Sink.Topic
	to, err := c.TopicConfigs(ctx, topic)
	if errors.Is(err, client.ErrNotAuthorized) {
		return hiddenSettings(n, topic, "nothing checks that it takes and keeps the forwarded records")
	}
	needed := newtopic.Stricter(to, from)
	if needed == nil {
		return nil
	}
	return []TopicFinding{{Sink: n, Rule: "topic-settings",
		Problem: fmt.Sprintf("topic %s is stricter than %s, so a record that it refuses would fail", topic, input),
		Fix:     fmt.Sprintf("run `millrace config set topic/%s %s`", topic, strings.Join(needed, " "))}}
}

// checkPartitions finds a sink that forwards keys to other partitions than Kafka's partitioner would choose, unless
// its file says which it wants.
func checkPartitions(ctx context.Context, c *client.Client, n *dsl.Node, input string) []TopicFinding {
	if n.Config.Values["partition_by"].Set {
		return nil
	}
	to, err := c.DescribeTopic(ctx, n.Sink.Topic)
	if err != nil || len(to.Partitions) == 0 {
		return nil
	}
	from, err := c.DescribeTopic(ctx, input)
	if err != nil || len(from.Partitions)%len(to.Partitions) == 0 {
		return nil
	}
	return []TopicFinding{{Sink: n, Rule: "partitions",
		Problem: fmt.Sprintf("topic %s has %d partitions and %s has %d, so forwarded keys do not lie where Kafka's partitioner would put them", to.Name, len(to.Partitions), input, len(from.Partitions)),
		Fix:     "under the sink's topic, set partition_by: key to put them there, or partition_by: input to keep each partition together"}}
}
