package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

// TestRenamedNodesGoOn renames the source and the operator again and again while
// windows are open. Both used to start over.
func TestRenamedNodesGoOn(t *testing.T) {
	t.Parallel()
	cluster, dir := newCluster(t), t.TempDir()
	src := &memSource{splits: rowsFor(5, 2, 3000), step: 50}
	var all []string
	attempts := []struct{ source, was, operator, has string }{
		{"mem", "", "sums", ""}, {"rows", "mem", "totals", "sums"}, {"input", "rows", "sums", "totals"}, {"input", "", "per_key", "sums"},
	}
	for i, attempt := range attempts {
		g := newTestGraph("renamed", src)
		g.graph.Nodes[0].Name, g.graph.Nodes[0].Was = attempt.source, attempt.was
		g.graph.Nodes[1].Name, g.graph.Nodes[1].Was = attempt.operator, attempt.has
		ctx, cancel := context.WithCancel(t.Context())
		last := i == len(attempts)-1
		src.open, src.hold = !last, func(row int) bool { return !last && row >= 700*(i/2+1) } // the second reads nothing
		p := openPipeline(t, g, cluster, dir)
		g.sums.onCommit = func(int) {
			if !last && (i == 1 || p.Stats().RowsIn == 1400) {
				cancel()
			}
		}
		if err := p.Run(ctx); err != nil {
			t.Fatalf("run %d: %v", i, err)
		}
		cancel()
		p.Close()
		all = append(all, g.sums.rows...)
	}
	slices.Sort(all)
	if want := expected(src.splits); !slices.Equal(all, want) {
		t.Errorf("sums differ: %d rows, want %d", len(all), len(want))
	}
}

// TestStateIsNotLost: a run that would lose state names it and does not start, until it may.
// What is dropped does not come back. Each run that starts reads one more row.
func TestStateIsNotLost(t *testing.T) {
	t.Parallel()
	cluster, dir := newCluster(t), t.TempDir()
	src := &memSource{open: true, splits: [][]memRow{nil}, step: 1}
	for i, attempt := range []struct {
		source, operator, layout string
		drop                     []string
		plan                     string   // what PlanState says
		rejected                 bool     // so is the run
		says                     []string // the refusal, or warnings
	}{
		{source: "mem", operator: "sums", layout: "sum"},
		{source: "mem", operator: "sums", layout: "sum", plan: "sums kept"},
		{source: "mem", operator: "totals", layout: "sum", plan: "sums lost, totals lost", rejected: true, says: []string{"operator sums (2 entries)", "`was: sums`", "--drop-state sums"}},
		{source: "mem", operator: "sums", layout: "max", plan: "sums lost", rejected: true, says: []string{`"sum"`, `"max"`, "--drop-state sums"}},
		{source: "mem", operator: "sums", layout: "max", drop: []string{"totals"}, plan: "sums lost", rejected: true, says: []string{"operator sums (2 entries)"}},
		{source: "mem", operator: "sums", layout: "max", drop: []string{"sums"}, plan: "sums lost", says: []string{"operator sums is lost"}},
		{source: "mem", operator: "sums", layout: "max", plan: "sums kept"},
		{source: "rows", operator: "totals", layout: "sum", drop: []string{AllOperators}, plan: "sums lost, mem lost", says: []string{"operator sums is lost"}},
		{source: "rows", operator: "sums", layout: "sum", drop: []string{AllOperators}, plan: "sums lost, totals lost", says: []string{"operator totals is lost"}},
		{source: "rows", operator: "sums", layout: "sum", plan: "sums kept"},
	} {
		g := newTestGraph("leftovers", src)
		g.graph.Nodes[0].Name, g.graph.Nodes[1].Name, g.graph.Nodes[1].Op.StateLayout.Format = attempt.source, attempt.operator, attempt.layout
		var said bytes.Buffer
		o := Options{Graph: g.graph, Cluster: cluster, StateDir: dir, State: &StatePolicy{Drop: attempt.drop}, Logger: slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelWarn}))}
		states, err := PlanState(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		var fates []string
		for _, s := range states {
			fates = append(fates, fmt.Sprint(s.Operator, " ", s.Fate))
			if s.Refused != attempt.rejected {
				t.Errorf("run %d: the plan says that it is refused: %v", i, s.Refused)
			}
		}
		if plan := strings.Join(fates, ", "); plan != attempt.plan {
			t.Errorf("run %d: the plan is %q, want %q", i, plan, attempt.plan)
		}
		if !attempt.rejected {
			src.splits[0] = append(src.splits[0], memRow{"a", 1, 11_700})
		}
		p, err := open(o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		g.sums.onCommit = func(int) {
			if p.Stats().RowsIn > 0 {
				cancel()
			}
		}
		err = p.Run(ctx)
		cancel()
		p.Close()
		text := said.String()
		if loss := (*StateLossError)(nil); errors.As(err, &loss) != attempt.rejected || err != nil && !attempt.rejected {
			t.Fatalf("run %d: %v", i, err)
		} else if attempt.rejected {
			text = err.Error()
		}
		for _, part := range attempt.says {
			if !strings.Contains(text, part) {
				t.Errorf("run %d: %q is not in: %s", i, part, text)
			}
		}
		if attempt.says == nil && text != "" {
			t.Errorf("run %d says %s", i, text)
		}
	}
}
