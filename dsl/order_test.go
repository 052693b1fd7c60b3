package dsl_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// An operator declared below its reader was in the graph twice: a stateless one doubled
// every row, and a stateful one failed on the lock of its own state directory.
func TestOperatorsInAnyOrder(t *testing.T) {
	lines := map[rune]string{
		'a': "  a: {from: s, filter: n > 0}\n",
		'b': "  b: {from: a, filter: n > 1}\n",
		'c': "  c: {from: [a, b], filter: n > 2}\n",
	}
	for _, order := range []string{"abc", "acb", "bac", "bca", "cab", "cba"} {
		var file strings.Builder
		file.WriteString("pipeline: p\nsinks:\n  out: {from: c, topic: out}\nsources:\n  s: {topic: t, schema: {n: int64}}\noperators:\n")
		for _, name := range order {
			file.WriteString(lines[name])
		}
		g, err := dsl.Parse("t.yaml", []byte(file.String()), catalog)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, n := range g.Nodes {
			names = append(names, n.Name)
		}
		if got, want := strings.Join(names, " "), "s a b c out"; got != want {
			t.Errorf("declared as %s: the nodes are %q, want %q", order, got, want)
		}
	}
}
