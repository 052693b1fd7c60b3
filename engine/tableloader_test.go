package engine

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// A lookup without TableLoaded started, and panicked once its table was loaded.
func TestLookupNeedsTableLoader(t *testing.T) {
	t.Parallel()
	g := newTestGraph("loader", &memSource{}).graph
	g.Nodes[1].Op.Lookup = true
	trial, err := OpenTrial(t.Context(), TrialOptions{Graph: g, Sink: func(*dsl.Node) connectors.AfterCommitSink { return &collector{} }})
	if err == nil {
		defer trial.Close()
	}
	const want = "operator sums: its plan sets Lookup, but the operator type sums does not implement operator.TableLoader"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
