package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/upgradesteps"
)

// TestExamples feeds the examples that read files through topics. Whatever the shards and cuts, their
// topics must hold what one worker writes: the same bytes for a stream, the same last values for a table.
func TestExamples(t *testing.T) {
	paths, seed := must(filepath.Glob("../../../examples/*/pipeline.yaml")), testseed.Get(t)
	paths = slices.DeleteFunc(paths, func(path string) bool { return !fileSource.Match(must(os.ReadFile(path))) })
	if len(paths) < 7 {
		t.Fatalf("only these examples read files: %v", paths)
	}
	for i, path := range paths {
		if !testseed.Full() && uint64(i) != seed%uint64(len(paths)) {
			continue
		}
		t.Run(filepath.Base(filepath.Dir(path)), func(t *testing.T) {
			t.Parallel()
			for _, workers := range [][]int{{2 + i%2}, {2, 3}}[testseed.Size(0, 1)] {
				s := drawExample(path, workers, rand.New(rand.NewPCG(seed, uint64(workers))))
				if v := compare(t, "shards change the output", s.alone(), s, exampleResults); v != nil {
					t.Errorf("%s\n\n%v\n%s", v.symptom, s, v.detail)
				}
			}
		})
	}
}

var (
	// fileSource matches the name of a source, and the file in its first line.
	fileSource = regexp.MustCompile(`(?m)^  (\w+):\n    file: (?:\$\{\w+:)?([\w.]+).*`)
	header     = regexp.MustCompile(`(?m)^pipeline:.*|^tests:(?s:.*)`)
)

// drawExample deals the lines of an example's files to three partitions, and rescales while they arrive.
func drawExample(path string, workers int, random *rand.Rand) scenario {
	text := header.ReplaceAllString(string(must(os.ReadFile(path))), "")
	p := pipeline{
		endless: true, tasks: 2, statePartitions: 4, workers: workers, pace: 200 * time.Millisecond, seed: random.Uint64(),
		text: strings.ReplaceAll(fileSource.ReplaceAllString(text, "  $1:\n    topic: $1"), "format: jsonl", "format: json"),
	}
	p.text = must(upgradesteps.Apply("v0.3.0", p.text)) // the rows are ahead of virtual time, and the clock must close the last results
	graph := must(p.parse())
	var tables, streams arrive
	for _, match := range fileSource.FindAllStringSubmatch(text, -1) {
		n := graph.Nodes[slices.IndexFunc(graph.Nodes, func(n *dsl.Node) bool { return n.Name == match[1] })]
		s, to := source{name: n.Name, connector: "topic", splits: 3}, &streams
		if n.Table != nil {
			s.splits = 1 // the changes of a key must stay in order
		}
		if n.History {
			to = &tables
		}
		lines := strings.Split(strings.TrimSpace(string(must(os.ReadFile(filepath.Join(filepath.Dir(path), match[2]))))), "\n")
		if filepath.Ext(match[2]) == ".csv" {
			lines = lines[1:]
		}
		for i, line := range lines {
			*to = append(*to, record{source: s.name, split: i % s.splits, line: line})
		}
		p.sources = append(p.sources, s)
	}
	h := history{tables, regroup{}}
	for piece := range slices.Chunk(streams, 1+len(streams)/3) {
		at := moment{random.IntN(workers), 1 + random.IntN(20)}
		h = append(append(h, piece), []history{
			{retire{at}, boot{at.machine}},
			{rescale(1 + random.IntN(workers)), regroup{}},
			{stop{at.step}, regroup{}},
		}[random.IntN(3)]...)
	}
	return scenario{p, h}
}

// exampleResults stops the pipeline, and returns what its topics hold. Error rows are only counted.
func exampleResults(w *world) map[string]bag {
	w.catchUp()
	if w.stop(); w.fleet != nil {
		w.fleet.checkLayouts()
	}
	results, rows := map[string]bag{}, 0
	for _, n := range must(w.current().parse()).Nodes {
		if n.Kind != dsl.Sink || n.Sink.Topic == "" {
			continue
		}
		last := map[string]string{}
		for i, m := range w.readTopic(n.Sink.Topic) {
			switch {
			case n.Name == "errors":
				last[fmt.Sprint(i)] = "an error row"
			case n.Table != nil && m.value == nil:
				delete(last, m.key)
			case n.Table != nil:
				last[m.key] = string(m.value)
			default:
				last[fmt.Sprint(i)] = string(m.value)
			}
		}
		results[n.Name] = bag{}
		for _, value := range last {
			results[n.Name][value]++
		}
		if n.Name != "errors" && n.Name != "late" {
			rows += len(last)
		}
	}
	if rows == 0 {
		violated("the test tests nothing", "the example has no results, but %v", results)
	}
	return results
}
