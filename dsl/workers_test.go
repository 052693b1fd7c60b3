package dsl

import (
	"strings"
	"testing"
)

func TestWorkers(t *testing.T) {
	for options, want := range map[string]int{
		"{}": 0, "{workers: 1}": 1, "{workers: 4}": 4, "{workers: all}": allWorkers,
		`{workers: "${WORKERS:3}"}`: 3, `{workers: "${WORKERS:all}"}`: allWorkers,
		"{workers: 0}": -1, "{workers: -2}": -1, "{workers: 1.5}": -1,
	} {
		got := -1
		if g, err := Parse("p.yaml", copying(options, "{topic: in, schema: {n: int64}}"), testCatalog()); err == nil {
			got = g.Options.Workers
		}
		if got != want {
			t.Errorf("options %s give %d workers, want %d (-1: an error)", options, got, want)
		}
	}
}

func TestUnspreadable(t *testing.T) {
	for source, want := range map[string]string{
		"{topic: in, schema: {n: int64}}": "",
		"{file: in.txt}":                  "its input ends",
		"{ticks: 5}":                      "its input ends",
	} {
		g, err := Parse("p.yaml", copying("{}", source), testCatalog())
		if err != nil {
			t.Fatal(err)
		}
		if got := g.Unspreadable(); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("source %s: Unspreadable() = %q, want %q", source, got, want)
		}
		if source := g.Nodes[0].Source; source.Bounded {
			source.Bounded = false
			if got := g.Unspreadable(); !strings.Contains(got, "reads no topic") {
				t.Errorf("an endless source that is no topic: Unspreadable() = %q", got)
			}
		}
	}
}

// copying returns a pipeline that copies a source to a topic.
func copying(options, source string) []byte {
	return []byte("pipeline: p\noptions: " + options + "\nsources: {in: " + source + "}\nsinks: {out: {from: in, topic: out}}\n")
}
