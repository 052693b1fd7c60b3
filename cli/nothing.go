package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/log/client"
)

// A run without rows, or without results, looks like a fault to whoever waited for them.
// The reasons are few, and each can be looked up when the pipeline has ended.

// whyNothing are sentences about sources that read nothing, and about the first node
// that let nothing through.
func whyNothing(ctx context.Context, g *dsl.Graph, s engine.Stats, cluster client.Cluster) []string {
	before := s.Epoch > uint64(s.Commits) // an earlier run has committed
	var why []string
	for i, n := range g.Nodes {
		switch read := s.Nodes[i].In; {
		case n.Kind == dsl.Source && read > 0 || n.Kind != dsl.Source && (rowsRead(s) == 0 || s.RowsOut > 0):
		case n.Kind == dsl.Source && connectors.LogTopic(n.Source) != "":
			why = append(why, topicSilent(ctx, g, n, before, client.New(cluster, client.Options{})))
		case n.Kind == dsl.Source && n.Verb == "file":
			why = append(why, fileSilent(n, before))
		case n.Kind == dsl.Source && before:
			why = append(why, n.Name+" was read to its end by an earlier run")
		case n.Kind == dsl.Operator && read > 0 && s.Nodes[i].Out == 0:
			if n.Op.Timing != nil {
				return append(why, n.Name+" has no result yet: a window's rows leave when event time has passed its end and its lateness")
			}
			return append(why, fmt.Sprintf("%s let none of its %s through", n.Name, plural(int(read), "row", "rows")))
		}
	}
	return why
}

const readAgain = "to read it again, give the pipeline another name, or a new --data"

// fileSilent is why a source of files read nothing.
func fileSilent(n *dsl.Node, before bool) string {
	pattern := n.Config.Get("path")
	names, _ := filepath.Glob(pattern.Text)
	var size int64
	for _, name := range names {
		if info, err := os.Stat(name); err == nil {
			size += info.Size()
		}
	}
	switch {
	case size == 0:
		return pattern.Show() + " is empty"
	case before:
		return pattern.Show() + " was read to its end by an earlier run, and nothing was added since; " + readAgain
	}
	return pattern.Show() + " holds no row"
}

// topicSilent is why a source of a topic read nothing.
func topicSilent(ctx context.Context, g *dsl.Graph, n *dsl.Node, before bool, c *client.Client) string {
	topic := connectors.LogTopic(n.Source)
	parts, err := c.Partitions(ctx, topic)
	if err != nil {
		return "nothing came from " + topic
	}
	all := make([]client.TopicPartition, parts)
	for i := range all {
		all[i] = client.TopicPartition{Topic: topic, Partition: int32(i)}
	}
	starts, err1 := c.ListOffsets(ctx, client.Earliest, all...)
	ends, err2 := c.ListOffsets(ctx, client.LastStable, all...)
	positions, err3 := c.FetchOffsets(ctx, g.Name, false, all...)
	if err1 != nil || err2 != nil || err3 != nil {
		return "nothing came from " + topic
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
		return topic + " is empty: retention has removed what it held"
	case n.Config.Get("start").Text == "latest" && !before:
		return topic + " is read with `start: latest`: only what is written after the pipeline has started counts"
	case left == 0 && len(positions) > 0:
		return fmt.Sprintf("%s was read to its end before (offset %d, over all partitions); %s", topic, ended, readAgain)
	}
	return "nothing came from " + topic
}

// warnRepeated says that a run without --data, which knows nothing of those before it,
// adds all its results to files that have some already.
func (a *app) warnRepeated(g *dsl.Graph) {
	for _, n := range g.Nodes {
		if n.Kind != dsl.Sink || n.Verb != "file" {
			continue
		}
		path := n.Config.Get("path")
		if info, err := os.Stat(path.Text); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			fmt.Fprintf(a.term.errors(), "millrace: %s has content, and this run adds all its results to it: without --data DIR every run begins from the start\n", path.Show())
		}
	}
}
