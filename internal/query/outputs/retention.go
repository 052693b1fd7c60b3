package outputs

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/spec"
)

// keptWindows is how many closed windows a new topic keeps at least. It is their only copy once the input is gone,
// and that many take little room beside their input.
const keptWindows = 1000

// RetentionMs returns how long a new topic should keep the records of a stream's sink at least, or 0.
func RetentionMs(g *dsl.Graph, sink *dsl.Node) int64 {
	ms := longestChart(g, sink).KeepSeconds * 1000
	if step, err := calendar.ParsePeriod(g.Results(sink).Step); err == nil {
		if grid, err := calendar.NewGrid(step, calendar.Period{Unit: calendar.Elapsed}, time.UTC); err == nil {
			ms = max(ms, grid.Longest()/1000*keptWindows)
		}
	}
	return ms
}

// longestChart returns the chart of a sink that has the longest range, or the zero value if none has one.
func longestChart(g *dsl.Graph, sink *dsl.Node) (longest dsl.Chart) {
	for _, c := range g.Charts {
		if c.Sink == sink.Name && c.KeepSeconds > longest.KeepSeconds {
			longest = c
		}
	}
	return longest
}

// TopicWarning says that the topic of a sink loses records which are still needed, or their keys or places.
type TopicWarning struct {
	Sink         *dsl.Node
	Rule         string // of lint
	Problem, Fix string
}

func (w TopicWarning) String() string { return "sink " + w.Sink.Name + ": " + w.Problem + "; " + w.Fix }

// CheckTopics finds the existing topics that would lose a table's rows, or a part of a chart's range, or do not fit forwarded keys.
// It skips those whose settings it cannot read, which takes an ACL that a pipeline does not need.
func CheckTopics(ctx context.Context, c *client.Client, g *dsl.Graph) (found []TopicWarning) {
	for _, n := range g.Nodes {
		found = append(found, checkPartitions(ctx, c, n)...)
		chart := longestChart(g, n)
		if n.Kind != dsl.Sink || n.Sink.Topic == "" || n.Table == nil && chart.KeepSeconds == 0 {
			continue
		}
		topic := n.Sink.Topic
		configs, err := c.TopicConfigs(ctx, topic)
		policy := configs["cleanup.policy"]
		ms, _ := strconv.ParseInt(configs["retention.ms"], 10, 64)
		switch {
		case err != nil || !strings.Contains(policy, "delete"):
		case n.Table != nil && (ms >= 0 || configs["retention.bytes"] != "-1"):
			found = append(found, TopicWarning{n, "retention",
				fmt.Sprintf("topic %s has cleanup.policy=%s, so retention deletes the table's rows that do not change", topic, policy),
				fmt.Sprintf("run `millrace config set topic/%s cleanup.policy=compact`", topic)})
		case n.Table == nil && ms >= 0 && ms < chart.KeepSeconds*1000:
			found = append(found, TopicWarning{n, "retention",
				fmt.Sprintf("topic %s keeps records for %s, but the chart %s shows %s", topic,
					spec.DurationText(time.Duration(ms)*time.Millisecond), chart.Name, spec.DurationText(time.Duration(chart.KeepSeconds)*time.Second)),
				fmt.Sprintf("run `millrace config set topic/%s retention.ms=%d`", topic, chart.KeepSeconds*1000)})
		}
	}
	return found
}
