package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// TestNameKind gives a node what it had before, through every way of changing names.
// Each file is a list of NAME or NAME<WAS, and of !KEPT for state that is dropped from then on;
// what it keeps is NAME=KEPT.
func TestNameKind(t *testing.T) {
	for _, test := range []struct{ name, files, want string }{
		{"nothing changes", "a b, a b", "a=a b=b"},
		{"renamed", "a, b<a, b<a", "b=a"},
		{"renamed twice", "a, b<a, c<b, c<b", "c=a"},
		{"was is taken out again", "a, b<a, b", "b=a"},
		{"and back", "a, b<a, a<b, a", "a=a"},
		{"swapped", "a b, a<b b<a, a<b b<a", "a=b b=a"},
		{"in a circle", "a b c, a<b b<c c<a, a b c", "a=b b=c c=a"},
		{"the old name is used again", "a, b<a, a b", "a=a~2 b=a"},
		{"renamed without was", "a, b", "b=b"},
		{"was comes too late", "a, b, b<a", "b=a"},
		{"two say the same", "a, b<a, b c<a", "refused"},
		{"dropped", "a, a !a", "a=a~2"},
		{"dropped, and then renamed", "a, a !a, b<a, a b", "a=a~3 b=a~2"},
		{"dropped under a new name", "a, b<a, b !a", "b=b"},
		{"comes back after it was dropped", "a, b !a, a b", "a=a~2 b=b"},
		{"was what has been dropped", "a, b !a, b c<a", "b=b c=a~2"},
	} {
		var names map[string]stableName
		var dropped []string
		got := ""
		for file := range strings.SplitSeq(test.files, ", ") {
			var nodes []*dsl.Node
			for node := range strings.FieldsSeq(file) {
				if as, drop := strings.CutPrefix(node, "!"); drop {
					dropped = append(dropped, as)
					continue
				}
				name, was, _ := strings.Cut(node, "<")
				nodes = append(nodes, &dsl.Node{Name: name, Was: was})
			}
			var err error
			if names, err = nameKind(nodes, names, dropped); err != nil {
				got = "refused"
				break
			}
			var all []string
			for _, name := range slices.Sorted(maps.Keys(names)) {
				all = append(all, name+"="+names[name].As)
			}
			got = strings.Join(all, " ")
		}
		if got != test.want {
			t.Errorf("%s (%s): %s, want %s", test.name, test.files, got, test.want)
		}
	}
}

// TestRenamedNodesGoOn renames the source and the operator again and again while
// windows are open. Both used to start over.
func TestRenamedNodesGoOn(t *testing.T) {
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
		{source: "mem", operator: "totals", layout: "sum", plan: "sums lost", rejected: true, says: []string{"operator sums (2 entries)", "`was: sums`", "--drop-state sums"}},
		{source: "mem", operator: "sums", layout: "max", plan: "sums lost", rejected: true, says: []string{`"sum"`, `"max"`, "--drop-state sums"}},
		{source: "mem", operator: "sums", layout: "max", drop: []string{"totals"}, plan: "sums lost", rejected: true, says: []string{"operator sums (2 entries)"}},
		{source: "mem", operator: "sums", layout: "max", drop: []string{"sums"}, plan: "sums lost", says: []string{"operator sums is lost"}},
		{source: "mem", operator: "sums", layout: "max", plan: "sums kept"},
		{source: "rows", operator: "totals", layout: "sum", drop: []string{AllOperators}, plan: "sums lost", says: []string{"positions of mem", "operator sums is lost"}},
		{source: "rows", operator: "sums", layout: "sum", drop: []string{AllOperators}, plan: "totals lost", says: []string{"operator totals is lost"}},
		{source: "rows", operator: "sums", layout: "sum", plan: "sums kept"},
	} {
		g := newTestGraph("leftovers", src)
		g.graph.Nodes[0].Name, g.graph.Nodes[1].Name, g.graph.Nodes[1].Op.StateLayout = attempt.source, attempt.operator, attempt.layout
		var said bytes.Buffer
		o := Options{Graph: g.graph, Cluster: cluster, StateDir: dir, State: &StatePolicy{Drop: attempt.drop}, Logger: slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelWarn}))}
		states, err := PlanState(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		plan := ""
		for _, s := range states {
			plan += fmt.Sprint(s.Operator, " ", s.Fate)
			if s.Refused != attempt.rejected {
				t.Errorf("run %d: the plan says that it is refused: %v", i, s.Refused)
			}
		}
		if plan != attempt.plan {
			t.Errorf("run %d: the plan is %q, want %q", i, plan, attempt.plan)
		}
		if !attempt.rejected {
			src.splits[0] = append(src.splits[0], memRow{"a", 1, 11_700})
		}
		p, err := Open(o)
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

// TestRenamedTopicSource: positions in a topic belong to the topic, whatever its source is
// called, so none are left behind.
func TestRenamedTopicSource(t *testing.T) {
	log := &splitsLog{splits: map[splitKey]splitState{{"clicks", "0"}: {known: true}, {"files", "a.log"}: {known: true, position: []byte{1}}}}
	log.epoch = epochRecord{Epoch: 3, Names: stableNames{"source": {"clicks": {As: "clicks"}, "files": {As: "files"}}}}
	got := removedSources(log, stableNames{"source": {"events": {As: "events"}}})
	if want := map[string]int{"files": 1}; !maps.Equal(got, want) {
		t.Errorf("left behind: %v, want %v", got, want)
	}
}
