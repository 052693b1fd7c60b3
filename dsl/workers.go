package dsl

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/spec"
)

// workers returns Options.Workers for the value of options.workers.
func workers(v spec.Value) int {
	switch {
	case !v.Set:
		return 0
	case v.Text == everyone:
		return allWorkers
	}
	return int(v.Int)
}

// Unspreadable returns a sentence that says why several workers cannot share the pipeline, and what
// to do about it. It returns "" if they can. The answer does not depend on Options.Workers.
func (g *Graph) Unspreadable() string {
	switch {
	case g.Bounded():
		return "one worker runs the whole pipeline, because its input ends; remove options.workers, or read a topic without an end"
	case !slices.ContainsFunc(g.Nodes, readsLog) && !slices.ContainsFunc(g.Nodes, (*Node).isMember):
		return "one worker runs the whole pipeline, because it reads no topic and no changefeed; set options.workers to 1, or let another pipeline write the input to a topic"
	}
	return ""
}

// readsLog reports whether a node is a source that reads a topic, which may be its own intake.
func readsLog(n *Node) bool {
	return n.Kind == Source && (connector.LogTopic(n.Source) != "" || n.Source.Intake != nil)
}

// workers warns about what keeps a pipeline from using the workers that it asks for.
func (l *linter) workers() {
	o := l.g.Options
	if o.Workers <= 1 {
		return
	}
	if why := l.g.Unspreadable(); why != "" {
		l.warn(l.g.workersPos, "unspreadable", "%s", why)
		return
	}
	if o.Workers != allWorkers && o.Workers > o.StatePartitions {
		l.warn(l.g.workersPos, "workers", "only %d of the %d workers can have a share, because each needs a state partition", o.StatePartitions, o.Workers).Hint =
			"lower options.workers, or raise options.state_partitions before the first run"
	}
	for _, n := range l.g.Nodes {
		if n.Kind != Operator && (n.Verb == "file" || n.Verb == "directory") {
			l.warn(n.Pos, "shared-storage", "%s %s runs in shard 0, which can move to any worker", n.Kind, n.Name).Hint =
				"put its path on storage that all workers share, or use a topic"
		}
	}
}
