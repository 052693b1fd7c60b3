package dsl

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// Lint returns warnings about risky or surprising constructs, in file order. It never reports
// anything that Parse rejects.
func Lint(g *Graph) spec.Errors {
	l := linter{g: g, read: map[Edge]bool{}, few: map[*Node]bool{}}
	for _, n := range g.Nodes {
		for _, e := range slices.Concat(n.Inputs...) {
			l.read[e] = true
		}
	}
	for _, n := range g.Nodes {
		l.unused(n)
		l.literalStar(n)
		l.editedRecord(n)
		l.late(n)
		l.operator(n)
		l.query(n)
		l.sink(n)
		l.topicLoop(n)
		l.ownTable(n)
		l.keptWindows(n)
		l.cost(n)
		l.lostCommits(n)
	}
	if c := g.Class(); c != operators.Exact {
		l.weakest(c)
	}
	l.workers()
	l.found = append(l.found, g.chartWarnings...)
	for _, t := range g.Tests {
		for _, e := range t.Faults {
			l.warn(e.Pos, e.Rule, "the test %q cannot be run: %s", t.Name, e.Msg)
		}
	}
	sortByPosition(l.found)
	return slices.CompactFunc(l.found, func(a, b *spec.Error) bool { return *a == *b }) // several parts can have one clause
}

// Class returns the weakest determinism class among the operators.
func (g *Graph) Class() operators.Class {
	class := operators.Exact
	for _, n := range g.Nodes {
		if n.Kind == Operator {
			class = max(class, n.Op.Class)
		}
		if n.StampedBy != nil {
			class = operators.Arrival
		}
	}
	return class
}

// Guarantee returns the weakest delivery guarantee among the sources and sinks.
func (g *Graph) Guarantee() connectors.Guarantee {
	guarantee := connectors.ExactlyOnce
	for _, n := range g.Nodes {
		if n.Kind == Sink {
			guarantee = max(guarantee, n.Sink.Guarantee)
		} else if n.Kind == Source {
			guarantee = max(guarantee, n.Source.Guarantee)
		}
	}
	return guarantee
}

// Bounded reports whether every source is bounded, so that the pipeline terminates.
func (g *Graph) Bounded() bool {
	return !slices.ContainsFunc(g.Nodes, func(n *Node) bool { return n.Kind == Source && !n.Source.Bounded })
}

type linter struct {
	g     *Graph
	read  map[Edge]bool  // ports that something reads
	few   map[*Node]bool // the results of hasFewRows
	found spec.Errors
}

func (l *linter) warn(p spec.Pos, rule, format string, args ...any) *spec.Error {
	e := spec.Errorf(p, rule, "%s", l.g.Hide(fmt.Sprintf(format, args...)))
	l.found = append(l.found, e)
	return e
}

// unused warns about a node whose output is never read.
func (l *linter) unused(n *Node) {
	if n.Kind == Sink {
		return
	}
	for e := range l.read {
		if e.From == n && e.Port != errorsPort {
			return
		}
	}
	l.warn(n.Pos, "unused", "nothing reads %s", n.shown()).Hint = "add a sink for it, or remove it"
}

// late warns about a reader of late rows that never gets any.
func (l *linter) late(n *Node) {
	isRead := func(port string) bool { return l.read[Edge{From: n, Port: port}] }
	if n.Kind != Operator || n.DecidesLate || !slices.ContainsFunc(slices.Concat(n.LatePorts...), isRead) {
		return
	}
	why, parts := "it is not windowed", []*Node{n}
	if n.isQuery() {
		parts = append(parts, n.query.parts...)
	}
	switch {
	case slices.ContainsFunc(parts, func(part *Node) bool { return part.Op != nil && part.Op.Corrected != nil }):
		why = "any row corrects its window"
	case slices.ContainsFunc(parts, func(part *Node) bool { return part.Op != nil && part.Op.Timing != nil }):
		why = "lateness is decided once, at the first windowed operator"
	}
	l.warn(n.Pos, "late-never", "%s never has late rows: %s", n.Name, why)
}

// operator forwards the warnings of the operator's plan.
func (l *linter) operator(n *Node) {
	if n.Kind == Operator {
		for _, w := range n.Op.Warnings {
			if w.Rule == operator.CostGrows && !l.mayGrow(n) {
				continue
			}
			if n.part == nil || !slices.Contains(spellingRules, w.Rule) && !isAboutKeys(w) {
				l.warn(w.Pos, w.Rule, "%s", n.Reword(w.Msg)).Hint = l.g.Hide(w.Hint)
			}
		}
	}
}

// spellingRules are the warnings of verbs about what is easily miswritten in YAML. In a part they concern generated text.
var spellingRules = []string{"count-where", "percent", "window-week", "window-zone"}

// isAboutKeys reports whether a warning is that a trailing window keeps its keys. A query knows better which keys grow.
func isAboutKeys(w *spec.Error) bool {
	return diagnosis.Of(w).Kind == diagnosis.KeepsEveryKey
}

// query forwards the notes on a query.
func (l *linter) query(n *Node) {
	if n.isQuery() {
		for _, w := range n.query.notes {
			l.warn(w.Pos, w.Rule, "%s", w.Msg).Hint = l.g.Hide(w.Hint)
		}
	}
}

// written returns the name of a node, or that of its query.
func (n *Node) written() string { return cmp.Or(n.PartOf, n.Name) }

// isForShow reports whether an at-most-once sink only prints its rows, or mirrors an exactly-once sink.
func (l *linter) isForShow(n *Node) bool {
	return n.Sink.Guarantee == connectors.AtMostOnce && (n.Verb == "stdout" || slices.ContainsFunc(l.g.Nodes, func(o *Node) bool {
		return o.Kind == Sink && o.Sink.Guarantee == connectors.ExactlyOnce && slices.Equal(o.Inputs[0], n.Inputs[0])
	}))
}

func (l *linter) sink(n *Node) {
	if n.Kind == Sink {
		for _, w := range n.Sink.Warnings {
			l.warn(w.Pos, w.Rule, "%s", w.Msg).Hint = l.g.Hide(w.Hint)
		}
	}
	if n.Kind == Sink && n.Sink.Guarantee != connectors.ExactlyOnce && n.Sink.Outbox == nil && !l.isForShow(n) {
		verbs := map[connectors.Guarantee]string{connectors.AtLeastOnce: "repeat", connectors.AtMostOnce: "lose"}
		l.warn(n.Pos, "guarantee", "%s writes %s: after a crash it may %s rows of the last epoch", n.Name, n.Sink.Guarantee, verbs[n.Sink.Guarantee])
	}
}

// topicLoop warns about a sink whose rows can choose a topic that the pipeline reads. A loop through a
// named topic is deliberate; this one depends on the data.
func (l *linter) topicLoop(n *Node) {
	for _, source := range l.g.Nodes {
		if n.Kind != Sink || source.Kind != Source {
			continue
		}
		for _, topic := range connector.LogTopics(source.Source).Names() {
			if topicname.InFamily(topic, n.Sink.TopicPrefix) {
				l.warn(n.Pos, "topic-loop", "a row of %s can choose the topic %s, which %s reads", n.Name, topic, source.Name).Hint =
					"give the sink a name with which no topic of a source begins"
			}
		}
	}
}

// weakest warns about the operator that determines the pipeline's class. Tables are convergent
// by nature and need no warning.
func (l *linter) weakest(c operators.Class) {
	for _, n := range l.g.Nodes {
		if n.Kind == Operator && n.Op.Class == c && (c != operators.Convergent || n.Op.Table == nil) {
			meaning := "only the last value of each key is the same on every run"
			if c == operators.Arrival {
				meaning = "its results depend on when and in which order rows arrive, so a rerun can differ"
			}
			hint := ""
			if c == operators.Arrival && n.Op.Lookup {
				meaning = "it uses the table's current rows, so a rerun can differ if the table changes"
				hint = asOfHint(n)
			}
			l.warn(n.Pos, "class", "operator %s makes the pipeline %s: %s", n.written(), classWords[c.String()], meaning).Hint = hint
			return
		}
	}
}
