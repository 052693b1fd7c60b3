package dsl

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/text/yamltext"
	"github.com/millrace/millrace/operators/spec"
)

// LintTopics compares each source of the pipelines with the sinks of the other pipelines that write its topic. It returns
// the warnings about each pipeline's sources, in the order of graphs. They are only warnings, because a topic can have
// producers that no file describes.
func LintTopics(graphs []*Graph) []spec.Errors {
	index := indexWriters(graphs)
	found := make([]spec.Errors, len(graphs))
	for i, g := range graphs {
		l := linter{g: g}
		for _, n := range g.Nodes {
			if n.Kind == Source {
				for _, writers := range index.writersOf(g, n) {
					l.compareWithWriters(n, writers)
				}
			}
		}
		sortByPosition(l.found)
		found[i] = l.found
	}
	return found
}

// topicWriter is a sink of a pipeline.
type topicWriter struct {
	g *Graph
	*Node
}

// String names the sink and its place.
func (w topicWriter) String() string {
	return fmt.Sprintf("sink %s of pipeline %s (%s)", w.Name, w.g.Name, w.Pos)
}

// topicWriters holds the sinks of one topic, or of one family of topics.
type topicWriters struct {
	graphs map[*Graph]bool
	// distinct has one sink for each way of writing, so that many files from one template cost no more than one.
	distinct []topicWriter
	ways     map[string]bool
	allWays  string // the keys of ways, joined
}

// writerIndex finds the sinks of a topic.
type writerIndex struct {
	byTopic, byPrefix map[string]*topicWriters
	topics, prefixes  []string // their keys, sorted
}

func indexWriters(graphs []*Graph) writerIndex {
	index := writerIndex{byTopic: map[string]*topicWriters{}, byPrefix: map[string]*topicWriters{}}
	for _, g := range graphs {
		for _, n := range g.Nodes {
			switch {
			case n.Kind != Sink || n.Verb != "topic" || n.Schema == dbcopy.Schema:
			case n.Sink.Topic != "":
				addWriter(index.byTopic, n.Sink.Topic, topicWriter{g, n})
			default:
				addWriter(index.byPrefix, n.Sink.TopicPrefix, topicWriter{g, n})
			}
		}
	}
	index.topics, index.prefixes = slices.Sorted(maps.Keys(index.byTopic)), slices.Sorted(maps.Keys(index.byPrefix))
	return index
}

func addWriter(to map[string]*topicWriters, name string, w topicWriter) {
	if to[name] == nil {
		to[name] = &topicWriters{graphs: map[*Graph]bool{}, ways: map[string]bool{}}
	}
	all := to[name]
	all.graphs[w.g] = true
	if way := fmt.Sprint(w.Format.Name, plainConfig(w.Format.Config), w.Schema, w.Table != nil, texts(w.Key)); !all.ways[way] {
		all.ways[way] = true
		all.allWays += way + "\n"
		all.distinct = append(all.distinct, w)
	}
}

// writersOf returns the writers of each topic that a source reads. It leaves out a topic that the source's own pipeline
// writes, since the first rows of such a loop come from elsewhere.
func (x writerIndex) writersOf(g *Graph, source *Node) (all [][]topicWriter) {
	seen := map[string]bool{} // the topics of many tenants draw one warning
	for _, w := range x.selected(connector.LogTopics(source.Source)) {
		if w != nil && !w.graphs[g] && !seen[w.allWays] {
			seen[w.allWays] = true
			all = append(all, w.distinct)
		}
	}
	return all
}

// selected returns the writers of the topics in a selection, with nil for a topic that has none.
func (x writerIndex) selected(s topicname.Selection) (all []*topicWriters) {
	for _, topic := range s.Names() {
		all = append(all, x.find(topic))
	}
	if !s.HasPatterns() {
		return all
	}
	for item := range strings.SplitSeq(string(s), ",") {
		for _, topic := range x.candidates(item) {
			if s.Matches(topic) {
				all = append(all, x.byTopic[topic])
			}
		}
	}
	for _, prefix := range x.prefixes {
		if s.Overlaps(topicname.Selection(topicname.Family(prefix))) {
			all = append(all, x.byPrefix[prefix])
		}
	}
	return all
}

// candidates returns the topics that begin like a pattern, so that a pattern for each tenant does not try all tenants' topics.
func (x writerIndex) candidates(pattern string) []string {
	wildcard := strings.IndexAny(pattern, "*?")
	if wildcard < 0 {
		return nil
	}
	from, _ := slices.BinarySearch(x.topics, pattern[:wildcard])
	to, _ := slices.BinarySearch(x.topics, pattern[:wildcard]+"\xff")
	return x.topics[from:to]
}

// find returns the sinks that name a topic, or else those with the longest name that a suffix can make into it, or nil.
func (x writerIndex) find(topic string) *topicWriters {
	found := x.byTopic[topic]
	for end := len(topic) - 1; found == nil && end > 0; end-- {
		if topicname.InFamily(topic, topic[:end]) {
			found = x.byPrefix[topic[:end]]
		}
	}
	return found
}

// compareWithWriters warns of what a source cannot read in the records of one topic.
func (l *linter) compareWithWriters(source *Node, writers []topicWriter) {
	var first []mismatch
	var of []topicWriter
	differing := map[string]int{} // by subject, the number of writers
	for _, w := range writers {
		for _, m := range slices.Concat(compareKinds(source, w.Node), compareRecords(source, w.Node)) {
			if differing[m.subject]++; differing[m.subject] == 1 {
				first, of = append(first, m), append(of, w)
			}
		}
	}
	for i, m := range first {
		w := of[i]
		if !m.onlyIfAll || differing[m.subject] == len(writers) {
			text := fmt.Sprintf("source %s %s, but %s %s", source.Name, m.reads, w, m.writes)
			l.warn(source.Pos, "topic-mismatch", "%s", w.g.Hide(text)).Hint = l.g.Hide(w.g.Hide(m.hint))
		}
	}
}

// mismatch is a difference between a source and a sink of one topic.
type mismatch struct {
	subject       string // a source gets one warning for each
	reads, writes string // what the source and the sink do
	hint          string
	onlyIfAll     bool // it does not matter if another writer has no such mismatch
}

// compareKinds compares a source with a sink that writes a table. A stream can be read in either way.
func compareKinds(source, sink *Node) []mismatch {
	if sink.Table == nil || source.Config.Values[connector.ChangesOption].Bool {
		return nil
	}
	key := texts(sink.Key)
	var quoted []string
	for _, column := range key {
		quoted = append(quoted, yamltext.Scalar(column))
	}
	hint := "give the source table: {key: [" + strings.Join(quoted, ", ") + "]}"
	if len(key) == 0 {
		hint = "give the source record: {record_key: key} and table: {key: record_key}"
	}
	fromRecord := func(column string) bool { return source.Source.Schema.Index(column) < 0 }
	switch {
	case source.tableKey == nil && source.Forwards == nil:
		return []mismatch{{subject: "table", reads: "reads a stream", writes: "writes a table",
			hint: hint + ", or set the topic's option changes: true to count every version of a row"}}
	case source.tableKey != nil && len(key) > 0 && !sameNames(source.tableKey, key) && !slices.ContainsFunc(source.tableKey, fromRecord):
		return []mismatch{{subject: "table", reads: "has the key " + strings.Join(source.tableKey, ", "),
			writes: "writes a table with the key " + strings.Join(key, ", "), hint: hint}}
	}
	return nil
}
