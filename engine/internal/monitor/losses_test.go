package monitor

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestLossesCountWhenCommitted: match only raised a counter at its limit, which nobody saw.
func TestLossesCountWhenCommitted(t *testing.T) {
	var logged strings.Builder
	g := testedGraph(t)
	p, n := NewProgress(g, slog.New(slog.NewTextHandler(&logged, nil))), g.Nodes[1]
	lose := func(rows int64) { p.Context(n).Loss("limit", "raise it").Add(rows) }
	lose(5)
	p.LoseInEpoch(Lost{Node: n, Kind: LossLate, Rows: 7})
	p.DiscardResults()
	if p.CommitLosses(1, false); p.Snapshot().Losses != nil || logged.Len() > 0 {
		t.Fatalf("an aborted epoch has lost %v: %s", p.Snapshot().Losses, &logged)
	}
	lose(5)
	p.CommitLosses(1, false)
	lose(2)
	p.CommitLosses(1, true)
	p.Returned(nil)
	got := p.Snapshot().Losses
	if len(got) != 1 || got[0].String() != "sink out lost 7 rows: raise it" || got[0].Provisional != 2 || got[0].Serious.IsZero() {
		t.Errorf("got %+v", got)
	}
	if strings.Count(logged.String(), "raise it") != 1 {
		t.Errorf("the loss is not named once:\n%s", &logged)
	}
}

// TestLateRowsAreSeriousByTheirRecentShare: a long healthy past must not hide a pipeline that now drops its input.
func TestLateRowsAreSeriousByTheirRecentShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testedGraph(t)
		p, n := newWorker(g), g.Nodes[0]
		serious := func(rows, late int64) bool {
			time.Sleep(shareWindow)
			p.Node(n).In.Add(rows)
			if late > 0 {
				p.LoseInEpoch(Lost{Node: n, Kind: LossLate, Rows: late})
			}
			p.CommitLosses(1, false)
			return !p.Snapshot().Losses[0].Serious.IsZero()
		}
		for i, step := range []struct {
			rows, late int64
			want       bool
		}{{1e9, 1, false}, {1000, 0, false}, {1000, 20, false}, {1000, 1, true}, {0, 0, true}, {1000, 0, false}} {
			if got := serious(step.rows, step.late); got != step.want {
				t.Errorf("step %d: serious is %t", i, got)
			}
		}
	})
}

// TestLossesOfABackfillReachItsShard: a rebuild that met a limit left only a counter, which went with the backfill.
func TestLossesOfABackfillReachItsShard(t *testing.T) {
	var logged strings.Builder
	g := testedGraph(t)
	p := NewProgress(g, slog.New(slog.NewTextHandler(&logged, nil)))
	backfill := p.NewBackfill(g)
	for range 2 {
		backfill.Context(g.Nodes[1]).Loss("limit", "raise it").Add(3)
		backfill.CommitLosses(1, false)
	}
	backfill.EndBackfill()
	p.Returned(nil)
	if got := p.Snapshot().Losses; len(got) != 1 || got[0].Kind != "limit_in_replay" || got[0].Rows != 6 || strings.Count(logged.String(), "raise it") != 1 {
		t.Errorf("got %+v, and the log:\n%s", got, &logged)
	}
}
