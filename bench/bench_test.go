package main

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestMain lets the test's binary be a scenario's node, twin or command.
func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" || os.Getenv(twinEnv) != "" || os.Getenv(commandEnv) != "" {
		main()
		return
	}
	peerPartitions = []int32{1, 20}
	slog.SetLogLoggerLevel(slog.LevelWarn)
	if dir := testseed.MemoryDir(); dir != "" {
		defer os.RemoveAll(dir)
		os.Setenv("TMPDIR", dir)
	}
	m.Run()
}

// runAll runs scenarios at once, since most of them wait, and returns one report of them.
func runAll(t *testing.T, wanted []scenario) *report {
	rows := testseed.Size(25_000, 40_000)
	c := config{rows: rows, naiveRows: rows, pairs: 1, quick: true, dir: t.TempDir(), sync: "os"}
	parts := make([]report, len(wanted))
	var running sync.WaitGroup
	for i, s := range wanted {
		running.Go(func() {
			t.Run(s.name, func(t *testing.T) {
				if err := runScenario(t.Context(), c, s, &parts[i]); err != nil {
					t.Error(err)
				}
			})
		})
	}
	running.Wait()
	all := newReport(c)
	for _, p := range parts {
		all.Results, all.Latencies = append(all.Results, p.Results...), append(all.Latencies, p.Latencies...)
		all.Rounds, all.Footprints = append(all.Rounds, p.Rounds...), append(all.Footprints, p.Footprints...)
		all.Restarts, all.Steps = append(all.Restarts, p.Restarts...), append(all.Steps, p.Steps...)
		all.Idle, all.Figures = append(all.Idle, p.Idle...), append(all.Figures, p.Figures...)
	}
	return all
}

// TestRun runs every scenario with few rows, so that the benchmark cannot rot unseen; the quick
// size runs two. What it measures then means nothing.
func TestRun(t *testing.T) {
	t.Parallel()
	results, latencies := testseed.Size(3, 57), testseed.Size(4, 13)
	var wanted []scenario
	for _, s := range slices.Concat(tidyScenarios, otherScenarios) {
		if strings.HasPrefix(s.name, "cluster_") || s.name == "growth" || s.name == "state_level" {
			continue // they have tests of their own
		}
		if !testseed.Full() && s.name != "filter_map" && s.name != "latency" {
			continue
		}
		if s.name == "watch_filter" || s.name == "hopping_10k" {
			continue // watch_window and hopping with another pipeline
		}
		if strings.HasPrefix(s.name, "window_") {
			if s.name != "window_10k" {
				continue // the same with another key
			}
			s.run = windows("auction", 1, 1).run // so that some of the windows close
		}
		wanted = append(wanted, s)
	}
	rep, out := runAll(t, wanted), filepath.Join(t.TempDir(), "result.json")
	rep.finish()
	if err := rep.write(out); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	var got report
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if len(got.Results) != results || len(got.Latencies) != latencies {
		t.Fatalf("%d results and %d latencies, want %d and %d", len(got.Results), len(got.Latencies), results, latencies)
	}
	for _, r := range got.Results {
		if len(r.NsPerEv) != 1 || r.NsPerEv[0] <= 0 || r.Events == 0 {
			t.Errorf("%s, %s: %d events, %v ns", r.Scenario, r.Side, r.Events, r.NsPerEv)
		}
		if isBase := r.Base == ""; isBase == (len(r.Ratio) == 1) {
			t.Errorf("%s, %s: base %q and ratios %v", r.Scenario, r.Side, r.Base, r.Ratio)
		}
	}
	var table strings.Builder
	got.print(&table)
	for _, s := range []string{"filter_map", "at least once", "naive", "p99.9"} {
		if !strings.Contains(table.String(), s) {
			t.Errorf("the table says nothing of %q:\n%s", s, table.String())
		}
	}
}

// TestCluster is TestRun for the scenarios that mostly wait, for nodes to join and to fail over.
func TestCluster(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	rep := runAll(t, slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool { return !strings.HasPrefix(s.name, "cluster_") }))
	if len(rep.Results) != 4 || len(rep.Latencies) != 2 || len(rep.Steps) != 1 {
		t.Errorf("%d results, %d latencies and %d fail-overs, want 4, 2 and 1", len(rep.Results), len(rep.Latencies), len(rep.Steps))
	}
}

// TestWorkers is TestRun for the scenarios that wait for a pipeline to spread. Its windows are short,
// so that some of them close.
func TestWorkers(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	wanted := []scenario{
		{"workers_hot", spread{windows("bidder", 1, 1), hotBid, 2}.run},
		{"workers_4", spread{windows("auction", 1, 1), events.Bid, 4}.run},
		{"workers_idle", idleWorkers},
	}
	if rep := runAll(t, wanted); len(rep.Results) != 4 || len(rep.Idle) != 1 {
		t.Errorf("%d results and %d idle costs, want 4 and 1", len(rep.Results), len(rep.Idle))
	}
}

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		in   []float64
		want float64
	}{{nil, 0}, {[]float64{3}, 3}, {[]float64{4, 2}, 3}, {[]float64{9, 1, 5}, 5}} {
		if got := median(c.in); got != c.want {
			t.Errorf("median of %v is %v, want %v", c.in, got, c.want)
		}
	}
}
