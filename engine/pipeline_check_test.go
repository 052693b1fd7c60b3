package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// TestChecksAtTheStart: a wrong setup stops a run with all its remedies, and an outage does not.
func TestChecksAtTheStart(t *testing.T) {
	t.Parallel()
	down := connectors.Transient(errors.New("refused"))
	wrong := errors.Join(&connectors.SetupError{Problem: "no table", Fix: "create it"}, &connectors.SetupError{Problem: "no right", Fix: "grant it"})
	for _, c := range []struct {
		found  error
		faults []string
		stops  bool
	}{
		{nil, nil, false},
		{down, []string{"source mem: refused"}, false},
		{fmt.Errorf("%w%.0w", &connectors.SetupError{Problem: "bad password", Fix: "correct it"}, errors.New("its cause")), []string{"source mem: bad password; correct it"}, true},
		{wrong, []string{"source mem: no table; create it", "source mem: no right; grant it"}, true},
	} {
		g := parseAsOf(t, fullHistory, &memSource{step: 1, splits: [][]memRow{{{"a", 1, 1}}}}, &memSource{step: 1, splits: [][]memRow{{}}})
		mem := g.Nodes[slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Name == "mem" })]
		mem.Source.Check = func(context.Context, connectors.Env) error { return c.found }
		var got []string
		for _, f := range Check(t.Context(), Options{Graph: g}) {
			got = append(got, f.Error())
		}
		p, err := open(Options{Graph: g, Cluster: newCluster(t), StateDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		err = p.Run(t.Context())
		if p.Close(); !slices.Equal(got, c.faults) || (err != nil) != c.stops || c.stops && p.Stats().RowsIn > 0 {
			t.Errorf("%v: faults %q, the run ends with %v", c.found, got, err)
		}
	}
}
