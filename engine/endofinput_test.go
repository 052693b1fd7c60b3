package engine

import (
	"context"
	"slices"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// TestGrownInput: a log is read every night. The second run used to refuse, or to drop as
// late, all that was new: the first had closed every window there will ever be. Later each run
// appended the open windows again.
func TestGrownInput(t *testing.T) {
	t.Parallel()
	cluster, dir := newCluster(t), t.TempDir()
	src := &memSource{step: 10}
	for _, night := range []struct {
		rows []memRow
		want []string
		held int64
	}{
		{[]memRow{{"a", 1, 10_100}, {"a", 2, 12_100}, {"b", 4, 12_200}}, []string{"a 11000 1"}, 2},
		{nil, nil, 2},
		{[]memRow{{"a", 8, 12_300}}, nil, 2},
		{[]memRow{{"a", 16, 14_100}}, []string{"a 13000 10", "b 13000 4"}, 1},
		{nil, nil, 1},
	} {
		src.splits = [][]memRow{append(slices.Concat(src.splits...), night.rows...)}
		g := newTestGraph("nightly", src)
		p := openPipeline(t, g, cluster, dir)
		before := p.Stats().Epoch
		if err := p.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		p.Close()
		if got := g.sums.sorted(); !slices.Equal(got, night.want) || len(g.late.rows) > 0 {
			t.Errorf("%d rows: sums %v, want %v; late %v", len(src.splits[0]), got, night.want, g.late.rows)
		}
		if held := nodeOf(p.Stats(), "out").HeldBack; held != night.held {
			t.Errorf("%d rows: %d sums are held back, want %d", len(src.splits[0]), held, night.held)
		}
		if night.rows == nil && p.Stats().Commits > 0 {
			t.Errorf("nothing was new, and epoch %d committed after %d", p.Stats().Epoch, before)
		}
	}
}

// TestFileOfEarlierTimes: a file that is found in a later run has a clock of its own, but cannot add to
// what is final.
func TestFileOfEarlierTimes(t *testing.T) {
	t.Parallel()
	cluster, dir := newCluster(t), t.TempDir()
	src := &memSource{step: 10, splits: [][]memRow{{{"a", 1, 20_100}, {"a", 2, 25_100}}}}
	var all []string
	late := 0
	for range 2 {
		g := newTestGraph("earlier", src)
		p := openPipeline(t, g, cluster, dir)
		if err := p.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		p.Close()
		all = append(all, g.sums.sorted()...)
		late += len(g.late.rows)
		src.splits = closedAt(30_000, src.splits[0], []memRow{{"a", 4, 20_200}, {"a", 8, 25_050}})
	}
	if want := []string{"a 21000 1", "a 26000 10"}; !slices.Equal(all, want) || late != 1 {
		t.Errorf("sums %v, want %v; %d rows are late", all, want, late)
	}
}

// TestEndedBesideOpen: a source that has ended holds no windows of one that never ends,
// and what it gets later is late for those that are closed.
func TestEndedBesideOpen(t *testing.T) {
	t.Parallel()
	cluster, dir := newCluster(t), t.TempDir()
	file := &memSource{name: "file", step: 10, splits: [][]memRow{{{"a", 1, 10_100}}}}
	log := &memSource{step: 10, open: true, splits: [][]memRow{{{"a", 2, 10_200}, {"a", 4, 15_000}}}}
	run := func(rows int) *testGraph {
		g := newTestGraph("beside", log)
		other := *g.graph.Nodes[0]
		other.Name = "file"
		other.Source = &connectors.SourcePlan{Schema: memSchema, Bounded: true, New: func(connectors.Env, []string) (connectors.Source, error) { return file, nil }}
		g.graph.Nodes = append([]*dsl.Node{&other}, g.graph.Nodes...)
		sums := g.graph.Nodes[2]
		sums.Inputs[0] = append(sums.Inputs[0], dsl.Edge{From: &other})
		ctx, cancel := context.WithCancel(testwait.Context(t))
		defer cancel()
		stop := func(int) {
			if len(g.sums.rows)+len(g.late.rows) >= rows {
				cancel()
			}
		}
		g.sums.onCommit, g.late.onCommit = stop, stop
		p := openPipeline(t, g, cluster, dir)
		defer p.Close()
		if err := p.Run(ctx); err != nil {
			t.Fatal(err)
		}
		return g
	}
	if g := run(1); !slices.Equal(g.sums.rows, []string{"a 11000 3"}) {
		t.Errorf("sums %v", g.sums.rows)
	}
	file.splits[0] = append(file.splits[0], memRow{"a", 8, 10_300}, memRow{"a", 16, 14_900})
	log.splits[0] = append(log.splits[0], memRow{"a", 32, 17_000})
	if g := run(3); !slices.Equal(g.sums.sorted(), []string{"a 15000 16", "a 16000 4"}) || len(g.late.rows) != 1 {
		t.Errorf("sums %v, late %v", g.sums.rows, g.late.rows)
	}
}
