package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/upgradesteps"
)

// A pipeline holds every version of a pipeline file. Edits are numbered from 1, and each node
// names the edit that changes it, so that shrinking can remove nodes and edits independently.
type pipeline struct {
	endless                bool // it follows topics and files; otherwise each run ends by itself
	bounded                bool // it is endless, but does not follow its files yet
	tied                   bool // it may have ties that the model cannot break; see compareWithPlain
	maxAhead               bool // its topics promise that no row is ahead of its record, so a rewind can skip old ones
	tasks, statePartitions int
	sources                []source
	nodes                  []node // each after its inputs
	sinks                  []sink
	text                   string        // of an example or a life, which takes the place of nodes and sinks
	age                    time.Duration // by which the world's clock is advanced before the log opens
	compactEvery           time.Duration // 0 for the log's default
	checkpointStateBytes   int64         // see withLongTails

	// These are for law 9; see scenario.judge.
	judged    bool
	waits     waits
	foundLate func() []int64 // nil until the scenario is played

	// These are set only if a fleet runs it.
	workers  int
	maxSkew  int64
	reworded bool // see reword
	opening  opening
	pace     time.Duration // the mean time between the records of an arrival
	seed     uint64        // of the order of rolling updates
}

// A node is an operator. While its verb is nil, its readers read its first input instead.
type node struct {
	name    string
	inputs  [][]string // for each input of the verb, the ports that it merges
	verb    verb
	neutral bool

	edit   int  // 0 if it never changes
	edited verb // its verb after that edit
	// rebuilds names the total that the edit changes. It then applies to all rows, although it is to a stream.
	rebuilds string
	refills  bool // the edit only reads another column of a join

	renamedBy int // 0 if it keeps its name
	was       string
}

// A version lists the edits that have been made.
type version []int

func (v version) has(edit int) bool { return slices.Contains(v, edit) }

func (n node) verbIn(v version) verb {
	if v.has(n.edit) {
		return n.edited
	}
	return n.verb
}

// owner returns the name of the node that has a port.
func owner(port string) string {
	name, _, _ := strings.Cut(port, ".")
	return name
}

// follows reports whether a run continues until it is stopped.
func (p pipeline) follows() bool { return p.endless && !p.bounded }

func (p pipeline) clone() pipeline {
	p.sources, p.nodes, p.sinks = slices.Clone(p.sources), slices.Clone(p.nodes), slices.Clone(p.sinks)
	for i := range p.nodes {
		p.nodes[i].inputs = slices.Clone(p.nodes[i].inputs)
		for j, ports := range p.nodes[i].inputs {
			p.nodes[i].inputs[j] = slices.Clone(ports)
		}
	}
	return p
}

func (p pipeline) source(name string) source {
	return p.sources[slices.IndexFunc(p.sources, func(s source) bool { return s.name == name })]
}

func (p pipeline) sink(name string) *sink {
	return &p.sinks[slices.IndexFunc(p.sinks, func(s sink) bool { return s.name == name })]
}

// edges returns a pointer to every name in a `from`.
func (p *pipeline) edges() (all []*string) {
	for _, n := range p.nodes {
		for _, ports := range n.inputs {
			for i := range ports {
				all = append(all, &ports[i])
			}
		}
	}
	for i := range p.sinks {
		all = append(all, &p.sinks[i].from)
	}
	return all
}

func (p *pipeline) isRead(name string) bool {
	return slices.ContainsFunc(p.edges(), func(from *string) bool { return owner(*from) == name })
}

// bypass returns the pipeline without node i. Its readers read port instead.
func (p pipeline) bypass(i int, port string) pipeline {
	p = p.clone()
	for _, from := range p.edges() {
		if owner(*from) == p.nodes[i].name {
			*from = port
		}
	}
	p.nodes = slices.Delete(p.nodes, i, i+1)
	return p
}

func (p *pipeline) rename(i int, name string) {
	n := &p.nodes[i]
	for _, from := range p.edges() {
		if owner(*from) == n.name {
			*from = name + strings.TrimPrefix(*from, n.name)
		}
	}
	n.name, n.was = name, n.name
}

// in returns the pipeline as one version has it.
func (p pipeline) in(v version) pipeline {
	p = p.clone()
	for i := len(p.nodes) - 1; i >= 0; i-- {
		if p.nodes[i].verb = p.nodes[i].verbIn(v); p.nodes[i].verb == nil {
			p = p.bypass(i, p.nodes[i].inputs[0][0])
		}
	}
	for i, n := range p.nodes {
		if v.has(n.renamedBy) {
			p.rename(i, "new_"+n.name)
		}
	}
	p.sinks = slices.DeleteFunc(p.sinks, func(s sink) bool { return s.addedBy != 0 && !v.has(s.addedBy) })
	for i, s := range p.sinks {
		if v.has(s.movedBy) {
			p.sinks[i].target += "-moved"
		}
	}
	return p
}

// String returns the pipeline file. It needs a pipeline from in.
func (p pipeline) String() string {
	var sources, operators, sinks string
	for _, s := range p.sources {
		source, operator := s.yaml(p)
		sources, operators = sources+source, operators+operator
	}
	for _, n := range p.nodes {
		from := flow(n.inputs[0])
		if len(n.inputs) == 2 {
			from = fmt.Sprintf("{left: %s, right: %s}", n.inputs[left][0], n.inputs[right][0])
		}
		if n.was != "" {
			from += ", was: " + n.was
		}
		operators += fmt.Sprintf("  %s: {from: %s, %v}\n", n.name, from, n.verb)
	}
	for _, s := range p.sinks {
		sinks += s.yaml()
	}
	if operators != "" {
		operators = "operators:\n" + p.waits.edit(operators)
	}
	options := fmt.Sprintf("state_partitions: %d, checkpoint: 2s", p.statePartitions)
	if p.workers > 0 {
		options += fmt.Sprintf(", workers: %d, epoch_max: 500ms", p.workers) // fewer epochs make the test quicker
	}
	if p.maxSkew > 0 {
		options += ", max_skew: " + duration(p.maxSkew)
	}
	file := fmt.Sprintf("pipeline: p\noptions: {%s}\n%s", options, cmp.Or(p.text, "sources:\n"+sources+operators+"sinks:\n"+sinks))
	return withLookups(file)
}

// withLookups states each lookup of a file. An edit upstream can make a join a lookup, so a drawn join cannot know.
func withLookups(file string) string {
	if !strings.Contains(file, "join:") {
		return file
	}
	return must(upgradesteps.Apply(upgradesteps.Latest, file))
}

func (p pipeline) parse() (*dsl.Graph, error) {
	g, err := dsl.Parse("p.yaml", []byte(p.String()), dsl.Catalog{})
	for i := 0; err == nil && p.text != "" && i < len(g.Nodes); i++ {
		if t := g.Nodes[i].EventTime; t != nil {
			t.Idle, t.MaxAhead = 0, 0 // an example must not depend on the clock
		}
	}
	return g, err
}

func hasNode(g *dsl.Graph, name string) bool {
	return slices.ContainsFunc(g.Nodes, func(n *dsl.Node) bool { return n.Name == name })
}
