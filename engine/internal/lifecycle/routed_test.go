package lifecycle

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// TestRouted holds the laws for sinks whose rows choose their topics.
func TestRouted(t *testing.T) { playSeeds(t, routed(draw), testseed.Size(1, 30)) }

func TestRoutedShards(t *testing.T) {
	testseed.Slow(t)
	playSeeds(t, routed(drawShared), 4)
}

// routed gives each sink a suffix, if one of its columns always makes a name.
func routed(draw func(seed uint64) scenario) func(seed uint64) scenario {
	return func(seed uint64) scenario {
		s, random := draw(seed), rand.New(rand.NewPCG(seed, 1))
		for i, k := range s.pipeline.sinks {
			if columns := s.suffixes(k.name); len(columns) > 0 && k.connector != "remote" && !isRejects(k.from) {
				s.pipeline.sinks[i].connector, s.pipeline.sinks[i].suffix = "topic", columns[random.IntN(len(columns))]
			}
		}
		return s
	}
}

// suffixes returns the columns that a sink has in every version of the file, and that are never null.
func (s scenario) suffixes(sink string) (columns []string) {
	first := true
	for i, e := range s.history {
		if _, edits := e.(edit); !edits && i > 0 {
			continue
		}
		nodes := must(s.pipelineAfter(i + 1).parse()).Nodes
		at := slices.IndexFunc(nodes, func(n *dsl.Node) bool { return n.Name == sink })
		if at < 0 {
			continue
		}
		var now []string
		for _, c := range nodes[at].Inputs[0][0].Schema().Columns {
			named := c.Type.Kind == columnar.Int64 || c.Type.Kind == columnar.String && (c.Name == "k" || c.Name == "g")
			if named && !c.Type.Nullable && (first || slices.Contains(columns, c.Name)) {
				now = append(now, c.Name)
			}
		}
		columns, first = now, false
	}
	return columns
}

// routedMessages returns the records of all topics. Keys begin with the topic, so a row that a
// table has left behind in one counts twice.
func (s sink) routedMessages(w *world) (all []message) {
	for _, t := range must(w.client.ListTopics(w.ctx)) {
		suffix, ok := strings.CutPrefix(t.Name, s.target+".")
		if !ok {
			continue
		}
		for _, m := range w.readTopic(t.Name) {
			var v values
			decoder := json.NewDecoder(bytes.NewReader(m.value))
			if decoder.UseNumber(); decoder.Decode(&v) == nil && fmt.Sprint(v[s.suffix]) != suffix {
				violated("a row is in the wrong topic", "%s holds %s", t.Name, m.value)
			}
			all = append(all, message{key: t.Name + "/" + m.key, value: m.value})
		}
	}
	return all
}
