package redrive

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/millrace/millrace/dsl"
)

func TestMissesFitARecordAndSayWhenSomeDoNot(t *testing.T) {
	source := &dsl.Node{Name: "s", Kind: dsl.Source}
	reader := func(name string) *dsl.Node {
		return &dsl.Node{Name: name, Kind: dsl.Operator, Inputs: [][]dsl.Edge{{{From: source}}}}
	}
	failing, healthy := reader("failing"), reader("healthy")
	g, f := &dsl.Graph{Nodes: []*dsl.Node{source, failing, healthy}}, NewFailures()
	for offset := range int64(100_000) {
		f.Add(Failure{Node: failing, Place: Place{"in/0", 100_000_000 + offset}, Cause: errors.ErrUnsupported})
	}
	f.EndEpoch(true)
	r := &Router{StableName: func(n *dsl.Node) string { return n.Name }}
	for _, n := range g.Nodes[1:] {
		r.Rereads = r.Rereads.WithMisses(n.Name, f.MissesOf(n, g, g))
	}
	m := r.Rereads.Missed["failing"]
	text, err := json.Marshal(m)
	if kept := len(m.Failed["in/0"]["failing"]); err != nil || kept < 50_000 || len(text) > failuresBytes+100 {
		t.Errorf("%d offsets take %d bytes: %v", kept, len(text), err)
	}
	if r.Unsure(failing) == "" || r.Unsure(healthy) != "" {
		t.Errorf("the warnings are %q and %q, want only the first", r.Unsure(failing), r.Unsure(healthy))
	}
}
