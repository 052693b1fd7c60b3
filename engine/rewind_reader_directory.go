package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// readerDirectory records which pipelines read which topics. It lacks the pipelines that ACLs hide from the caller.
type readerDirectory struct {
	cluster client.Cluster
	reads   map[string]map[string]committed.Reading // by pipeline and topic
}

func readDirectory(ctx context.Context, cluster client.Cluster) (*readerDirectory, error) {
	names, err := ListPipelines(ctx, cluster)
	if err != nil {
		return nil, fmt.Errorf("list the pipelines: %w", err)
	}
	d, c := &readerDirectory{cluster, map[string]map[string]committed.Reading{}}, client.New(cluster, client.Options{})
	for _, name := range names {
		if d.reads[name], err = overview.Reads(ctx, c, name); err != nil {
			return nil, fmt.Errorf("find the topics that pipeline %s reads: %w", name, err)
		}
	}
	return d, nil
}

// readersOf returns, for each topic that the nodes write, the sorted names of the pipelines that read it. If counts is
// not nil, only the readers for which it returns true are included.
func (d *readerDirectory) readersOf(nodes []*dsl.Node, counts func(sink *dsl.Node, how committed.Reading) bool) map[string][]string {
	readers := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(d.reads)) {
		for topic, how := range d.reads[name] {
			if slices.ContainsFunc(nodes, func(n *dsl.Node) bool { return plan.WritesTopic(n, topic) && (counts == nil || counts(n, how)) }) {
				readers[topic] = append(readers[topic], name)
			}
		}
	}
	return readers
}

// findReaders returns the sorted names of the other pipelines that read any of the given sinks; see
// readerDirectory.readersOf.
func findReaders(ctx context.Context, o Options, sinks []*dsl.Node, counts func(*dsl.Node, committed.Reading) bool) ([]string, error) {
	if !slices.ContainsFunc(sinks, func(n *dsl.Node) bool { return n.Sink.Topic+n.Sink.TopicPrefix != "" }) {
		return nil, nil
	}
	d, err := readDirectory(ctx, o.Cluster)
	if err != nil {
		return nil, err
	}
	return namesIn(d.readersOf(sinks, counts), o.Graph.Name), nil
}

// countsEachRecord reports whether a reader would count a row twice if the sink wrote it again. If it is unknown how
// the reader reads the topic, it is assumed to read a table's topic as a table.
func countsEachRecord(sink *dsl.Node, how committed.Reading) bool {
	return how == committed.AsStream || how == committed.UnknownReading && sink.Table == nil
}

// namesIn returns the sorted names of all readers, except one.
func namesIn(readers map[string][]string, except string) []string {
	names := slices.Concat(slices.Collect(maps.Values(readers))...)
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == except })
}

// writers returns the pipelines whose sinks name a topic, by topic.
func (d *readerDirectory) writers(ctx context.Context) (map[string][]string, error) {
	writers := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(d.reads)) {
		topics, err := overview.Writes(ctx, d.cluster, name)
		if err != nil {
			return nil, err
		}
		for _, topic := range topics {
			writers[topic] = append(writers[topic], name)
		}
	}
	return writers, nil
}

// downstreamOf returns a pipeline and all pipelines that read its results, directly or indirectly. Each pipeline comes
// after the pipelines that it reads.
func (d *readerDirectory) downstreamOf(first Options, open func(name string) (Options, error)) ([]Options, error) {
	var order []Options
	var visit func(o Options, path []string) error
	visit = func(o Options, path []string) error {
		path = append(slices.Clip(path), o.Graph.Name)
		for _, name := range slices.Backward(namesIn(d.readersOf(o.Graph.Nodes, nil), "")) {
			if i := slices.Index(path, name); i >= 0 {
				return fmt.Errorf("pipeline %s cannot be rewound with its readers, because they form a cycle (%s -> %s), so nothing was changed; rewind it with --only",
					first.Graph.Name, strings.Join(path[i:], " -> "), name)
			}
			if slices.ContainsFunc(order, func(seen Options) bool { return seen.Graph.Name == name }) {
				continue
			}
			reader, err := open(name)
			if err == nil {
				err = visit(reader, path)
			}
			if err != nil {
				return err
			}
		}
		order = slices.Insert(order, 0, o)
		return nil
	}
	err := visit(first, nil)
	return order, err
}
