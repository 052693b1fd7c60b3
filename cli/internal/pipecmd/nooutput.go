package pipecmd

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/run/pipeview"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/internal/text/shell"
)

// explainNoOutput returns notes on the sources that read nothing and on the first operator
// that emitted nothing. Without them an empty run looks like a bug. remote is set with --brokers.
func explainNoOutput(ctx context.Context, g *dsl.Graph, s engine.Stats, cluster client.Cluster, remote bool) []string {
	if remote && g.Options.Workers > 1 {
		return nil // other workers may have had the rows
	}
	if pipeview.RowsRead(s) == 0 {
		if o, err := engine.Observe(g.Name).Overview(ctx, cluster); err == nil && o.Held {
			return []string{"it has read nothing because a command holds it; if that command has ended, repeat it"}
		} else if err == nil && o.Pause != nil {
			return []string{fmt.Sprintf("it has read nothing because it is paused; `millrace pipeline resume %s` ends that", g.Name)}
		}
	}
	resumed := s.Epoch > uint64(s.Commits) // an earlier run has committed
	var why []string
	for i, n := range g.Nodes {
		switch read := s.Nodes[i].In; {
		case n.Kind == dsl.Source && read > 0 || n.Kind != dsl.Source && (pipeview.RowsRead(s) == 0 || s.RowsOut > 0):
		case n.Kind == dsl.Source && connector.LogTopic(n.Source) != "":
			why = append(why, explainEmptyTopic(ctx, g, n, resumed, client.New(cluster, client.Options{})))
		case n.Kind == dsl.Source && n.Verb == "file" && !strings.Contains(n.Config.Get("path").Text, "**"): // which Glob lacks
			why = append(why, explainEmptyFile(g, n, resumed))
		case n.Kind == dsl.Source && !n.Source.Bounded:
			why = append(why, n.Name+" had no new rows")
		case n.Kind == dsl.Source && resumed:
			why = append(why, n.Name+" was read to its end by an earlier run")
		case n.Kind == dsl.Operator && read > 0 && s.Nodes[i].Out == 0:
			return append(why, explainSilentOperator(g, n, s.Nodes[i]))
		}
	}
	return why
}

// explainSilentOperator explains why an operator has received rows and emitted none.
func explainSilentOperator(g *dsl.Graph, n *dsl.Node, s engine.NodeStats) string {
	none := fmt.Sprintf("%s received %s and emitted none", n.Name, term.Quantity(s.In, "row"))
	switch timing := n.Op.Timing; {
	case s.Late == s.In:
		return none + ": all were late"
	case s.Errors == s.In:
		return none + ": all failed"
	case timing == nil || g.Bounded(): // the end of the input releases whatever waits for the watermark
		return none
	case timing.FirstEnd(0) == 1: // it works on points in time, as joins and dedup do
		return none + "; a row waits until the watermark has passed its event time plus lateness"
	}
	return n.Name + " has no result yet: a window is emitted when the watermark passes its end plus lateness"
}

// readAgain suggests neither another --data nor another name: a start from scratch refuses the results that are there.
func readAgain(g *dsl.Graph) string {
	return "to read it again, use " + shell.Rewind(g.Name, "earliest")
}

// explainEmptyFile explains why a file source read nothing.
func explainEmptyFile(g *dsl.Graph, n *dsl.Node, resumed bool) string {
	pattern := n.Config.Get("path")
	names := glob.Paths(pattern.Text)
	var size int64
	for _, name := range names {
		if info, err := os.Stat(name); err == nil {
			size += info.Size()
		}
	}
	switch {
	case size == 0:
		return pattern.Show() + " is empty"
	case !resumed:
		return pattern.Show() + " has no rows"
	}
	return pattern.Show() + " was read to its end by an earlier run, and nothing was added since; " + readAgain(g)
}

// explainEmptyTopic explains why a topic source read nothing.
func explainEmptyTopic(ctx context.Context, g *dsl.Graph, n *dsl.Node, resumed bool, c *client.Client) string {
	topic := connector.LogTopic(n.Source)
	described, err := logrange.DescribeTopics(ctx, c, connector.LogTopics(n.Source), connector.LogTopics(n.Source).Has)
	if err != nil {
		return "no records were read from " + topic
	}
	if len(described) == 0 {
		return "no topic matches " + topic
	}
	all := logrange.PartitionsOf(described)
	starts, err1 := c.ListOffsets(ctx, client.Earliest, all...)
	ends, err2 := c.ListOffsets(ctx, client.LastStable, all...)
	positions, err3 := c.FetchOffsets(ctx, g.Name, false, all...)
	if err1 != nil || err2 != nil || err3 != nil {
		return "no records were read from " + topic
	}
	var records, left, ended int64
	for _, tp := range all {
		records += ends[tp] - starts[tp]
		ended += ends[tp]
		if at, ok := positions[tp]; ok && at.Offset >= 0 {
			left += max(0, ends[tp]-at.Offset)
		} else {
			left += ends[tp] - starts[tp]
		}
	}
	switch {
	case ended == 0:
		return topic + " is empty"
	case records == 0:
		return topic + " is empty: retention has deleted its records"
	case n.Config.Get("start").Text == "latest" && !resumed:
		return topic + " is read with `start: latest`, which skips records written before the pipeline started"
	case left == 0 && len(positions) > 0:
		return fmt.Sprintf("%s was read to its end before (offset %d, summed over all partitions); %s", topic, ended, readAgain(g))
	}
	return "no records were read from " + topic
}
