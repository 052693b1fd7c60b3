package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// TestWindowsAgainstModel runs pipelines over input that grows from run to run, with late
// rows, rows without a time, failures, stops, renamed nodes and lost state directories,
// and compares everything that came out with a loop over the whole input.
func TestWindowsAgainstModel(t *testing.T) {
	t.Parallel()
	onSeeds(t, 2, 25, windowsAgainstModel)
}

// model is what must come out: the rows of sums by window, and how many rows are late and
// fail.
type model struct {
	sums        map[string]int64
	late, fails []string
}

func newModel(splits [][]memRow) model {
	m := model{sums: map[string]int64{}}
	for _, rows := range splits {
		watermark := columnar.MinTime
		for _, r := range rows {
			end := (r.at/window + 1) * window
			switch row := fmt.Sprint(r.key, " ", r.value); {
			case r.at == noTime:
				m.fails = append(m.fails, row)
				continue
			case watermark >= end:
				m.late = append(m.late, row)
			default:
				m.sums[fmt.Sprint(r.key, " ", end)] += r.value
			}
			watermark = max(watermark, r.at-500)
		}
	}
	slices.Sort(m.late)
	return m
}

func randomRows(rng *rand.Rand) []memRow {
	rows := make([]memRow, 50+rng.IntN(400))
	for i := range rows {
		at := 10_000 + int64(i)*20 - rng.Int64N(500)
		switch rng.IntN(40) {
		case 0:
			at = noTime
		case 1:
			at -= rng.Int64N(3000)
		}
		rows[i] = memRow{fmt.Sprint("k", rng.IntN(4)), 1 + rng.Int64N(50), at}
	}
	return rows
}

func windowsAgainstModel(t *testing.T, rng *rand.Rand) {
	t.Helper()
	cluster, dir := newCluster(t), t.TempDir()
	whole := make([][]memRow, 1+rng.IntN(3))
	for i := range whole {
		whole[i] = randomRows(rng)
	}
	attempts := 1 + rng.IntN(4)
	var late []string
	fails := 0
	names := [2]string{"mem", "sums"}
	for attempt := range attempts {
		src := grownSource(rng, closedAt(100_000, whole...), attempt, attempts)
		g := newTestGraph("model", src)
		for i := range names {
			n := g.graph.Nodes[i]
			if n.Name = names[i]; attempt > 0 && rng.IntN(2) == 0 {
				n.Name, n.Was = fmt.Sprint(names[i][:3], attempt), names[i]
			}
			names[i] = n.Name
		}
		if rng.IntN(2) == 0 {
			g.sums.failAfter, g.sums.failure = 1+rng.IntN(3), fmt.Errorf("the pipe is full: %w", connectors.ErrTransient)
		}
		ctx, cancel := context.WithCancel(t.Context())
		if attempt < attempts-1 && rng.IntN(3) == 0 {
			g.sums.onCommit = func(int) { cancel() }
			g.sums.failAfter = 0
		}
		if rng.IntN(4) == 0 {
			dir = t.TempDir()
		}
		p, err := open(Options{Graph: g.graph, Cluster: cluster, StateDir: dir, Parallelism: 1 + rng.IntN(3), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		p.shard.ExchangeBytes = []int64{p.shard.ExchangeBytes, 4096, 1}[rng.IntN(3)]
		if err := p.Run(ctx); err != nil && (ctx.Err() == nil || !errors.Is(err, connectors.ErrTransient)) { // a stopping run does not retry
			t.Errorf("run %d of %d: %v", attempt+1, attempts, err)
		}
		cancel()
		p.Close()
		for _, row := range g.late.rows {
			fields := strings.Fields(row)
			late = append(late, fields[0]+" "+fields[1])
		}
		fails += len(g.fails.rows)
	}
	want := newModel(whole)
	slices.Sort(late)
	if !slices.Equal(late, want.late) {
		t.Errorf("late rows %v, want %v", late, want.late)
	}
	if fails != len(want.fails) {
		t.Errorf("%d rows failed, want %d", fails, len(want.fails))
	}
	compareSums(t, readTopic(t, cluster, "out"), want.sums)
}

// compareSums checks that every window came out once with its sum.
func compareSums(t *testing.T, rows []string, want map[string]int64) {
	t.Helper()
	got := map[string]int64{}
	for _, row := range rows {
		at := strings.LastIndexByte(row, ' ')
		var sum int64
		fmt.Sscan(row[at:], &sum)
		if _, twice := got[row[:at]]; twice {
			t.Errorf("%s came twice", row)
		}
		got[row[:at]] = sum
	}
	if !maps.Equal(got, want) {
		for k, sum := range want {
			if got[k] != sum {
				t.Errorf("window %s has %d, want %d", k, got[k], sum)
			}
		}
		t.Errorf("%d windows, want %d", len(got), len(want))
	}
}
