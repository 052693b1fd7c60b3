package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// usersTopic is the input of a chain that has the versions of a table.
const usersTopic = "users"

// A chain is a pipeline of law 17 with its cuts. All its streams have chainColumns, so a topic can carry each of them.
// That topic has the name of the node.
type chain struct {
	pipeline                       // only its nodes
	files    []chainFile           // a file without nodes does not run
	fileOf   map[string]int        // by node; no node precedes the file of its input
	topics   map[string]chainTopic // by input and by node
}

// A chainFile is one of the pipelines of a chain.
type chainFile struct {
	workers    int
	outOfOrder int64 // for the topics of other pipelines
}

// A chainTopic is an input, or carries the rows of a node.
type chainTopic struct {
	partitions int
	idle       int64 // for its readers; 0 for never
	outOfOrder int64 // of an input

	key       string // the column, if any
	compacted bool
	forwards  bool // if the writer has only filters before it
}

func fileName(file int) string { return fmt.Sprint("p", file+1) }

func (c chain) node(name string) (node, bool) {
	i := slices.IndexFunc(c.nodes, func(n node) bool { return n.name == name })
	if i < 0 {
		return node{}, false
	}
	return c.nodes[i], true
}

func (c chain) isInput(port string) bool {
	_, isNode := c.node(port)
	return !isNode
}

func (c chain) nodesOf(file int) []node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n node) bool { return c.fileOf[n.name] != file })
}

// isFetched reports whether a file gets the rows of a port from a topic.
func (c chain) isFetched(port string, file int) bool {
	return c.isInput(port) || c.fileOf[port] != file
}

// sourcesOf returns the topics that a file reads.
func (c chain) sourcesOf(file int) (topics []string) {
	for _, n := range c.nodesOf(file) {
		for _, port := range slices.Concat(n.inputs...) {
			if c.isFetched(port, file) && !slices.Contains(topics, port) {
				topics = append(topics, port)
			}
		}
	}
	return topics
}

// readersOf returns the files that read a topic.
func (c chain) readersOf(topic string) (files []int) {
	for file := range c.files {
		if slices.Contains(c.sourcesOf(file), topic) {
			files = append(files, file)
		}
	}
	return files
}

// sinksOf returns the topics that a file writes.
func (c chain) sinksOf(file int) (topics []string) {
	for _, n := range c.nodesOf(file) {
		if !c.isRead(n.name) || c.readersOf(n.name) != nil {
			topics = append(topics, n.name)
		}
	}
	return topics
}

// downstreamOf returns a file and all that read it, however deep.
func (c chain) downstreamOf(file int) []int {
	files := []int{file}
	for next := file + 1; next < len(c.files); next++ {
		if slices.ContainsFunc(c.sourcesOf(next), func(topic string) bool { return !c.isInput(topic) && slices.Contains(files, c.fileOf[topic]) }) {
			files = append(files, next)
		}
	}
	return files
}

// hasVersions reports whether a port is a table that is joined by time.
func (c chain) hasVersions(port string) bool {
	n, _ := c.node(port)
	_, has := n.verb.(versions)
	return has
}

// routedFrom returns the topics whose records reach a port of a file through filters alone, once for each way.
func (c chain) routedFrom(port string, file int) (topics []string, routed bool) {
	if c.isFetched(port, file) {
		return []string{port}, true
	}
	n, _ := c.node(port)
	if _, filters := n.verb.(filter); !filters {
		return nil, false
	}
	for _, input := range n.inputs[0] {
		more, routed := c.routedFrom(input, file)
		if !routed {
			return nil, false
		}
		topics = append(topics, more...)
	}
	return topics, true
}

// forwards reports whether a sink has forward: true. It would write a record only once that reaches it in two ways.
func (c chain) forwards(topic string) bool {
	from, routed := c.routedFrom(topic, c.fileOf[topic])
	slices.Sort(from)
	return c.topics[topic].forwards && routed && len(from) == len(slices.Compact(from))
}

// yaml returns the text of a file.
func (c chain) yaml(file int) string {
	var sources, operators, sinks strings.Builder
	topics := c.sourcesOf(file)
	for _, n := range c.nodesOf(file) {
		if c.hasVersions(n.name) && c.readersOf(n.name) == nil {
			// Within one file, only a source keeps the versions of a table.
			sources.WriteString(c.sourceYAML(n.name, usersTopic, file))
			topics = without(topics, usersTopic)
		} else {
			operators.WriteString(operatorYAML(n))
		}
	}
	for _, topic := range topics {
		sources.WriteString(c.sourceYAML(topic, topic, file))
	}
	for _, topic := range c.sinksOf(file) {
		sinks.WriteString(c.sinkYAML(topic))
	}
	return fmt.Sprintf("pipeline: %s\noptions: {state_partitions: 2, workers: %d}\nsources:\n%voperators:\n%vsinks:\n%v",
		fileName(file), c.files[file].workers, &sources, &operators, &sinks)
}

func (c chain) sourceYAML(name, topic string, file int) string {
	outOfOrder, idle, table := c.files[file].outOfOrder, "never", ""
	if c.isInput(topic) {
		outOfOrder = c.topics[topic].outOfOrder
	}
	if c.topics[topic].idle > 0 {
		idle = duration(c.topics[topic].idle)
	}
	if c.hasVersions(name) {
		table = ", table: {key: k, history: true}"
	}
	return fmt.Sprintf("  %s: {topic: %s, schema: {id: int64, k: string, v: int64, at: timestamp}, event_time: {field: at, out_of_order: %s, idle: %s, on_silence: wait}%s}\n",
		name, topic, duration(outOfOrder), idle, table)
}

func operatorYAML(n node) string {
	from := flow(n.inputs[0])
	if len(n.inputs) == 2 {
		from = fmt.Sprintf("{left: %s, right: %s}", n.inputs[left][0], n.inputs[right][0])
	}
	if s, is := n.verb.(shaped); is {
		return fmt.Sprintf("  %s_raw: {from: %s, %v}\n  %[1]s: {from: %[1]s_raw, %[4]s}\n", n.name, from, s.verb, s.mapYAML())
	}
	return fmt.Sprintf("  %s: {from: %s, %v}\n", n.name, from, n.verb)
}

func (c chain) sinkYAML(topic string) string {
	if c.forwards(topic) {
		return fmt.Sprintf("  to_%s: {from: %[1]s, topic: {name: %[1]s, forward: true}}\n", topic)
	}
	return fmt.Sprintf("  to_%s: {from: %[1]s, topic: %[1]s, key: %s}\n", topic, cmp.Or(c.topics[topic].key, "[]"))
}

func (c chain) String() string {
	var text strings.Builder
	for file := range c.files {
		if c.nodesOf(file) != nil {
			text.WriteString(c.yaml(file) + "\n")
		}
	}
	for _, name := range c.usedTopics() {
		fmt.Fprintf(&text, "# %s: partitions: %d, compacted: %t\n", name, c.topics[name].partitions, c.topics[name].compacted)
	}
	return text.String()
}

// usedTopics returns the topics that some file reads or writes.
func (c chain) usedTopics() (topics []string) {
	for file := range c.files {
		topics = slices.Concat(topics, c.sourcesOf(file), c.sinksOf(file))
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
