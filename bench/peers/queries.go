package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/bench/internal/peerkit"
)

const (
	queryRuns = 3 // of each side, in turns
	smallRows = 1000
)

// A fileQuery is the same question as flags of `millrace query` and as SQL. Both give their rows in the same order.
type fileQuery struct {
	title string   // "" for the number of its groups
	flags []string // nil if Millrace too gets the SQL
	sql   string   // %s is the file
}

var (
	filterQuery = fileQuery{"filter", []string{"--where", `price > 10000 and channel == "apple"`, "--select", "auction,channel,price"},
		"SELECT auction, channel, price FROM '%s' WHERE price > 10000 AND channel = 'apple'"}
	fewGroups, manyGroups = groupQuery("auction"), groupQuery("bidder")
)

func groupQuery(key string) fileQuery {
	return fileQuery{"", []string{"--by", key, "--compute", "bids: count()", "--compute", "total: sum(price)"},
		"SELECT " + key + ", count(*) AS bids, sum(price)::BIGINT AS total FROM '%s' GROUP BY 1 ORDER BY 1"}
}

// A meter runs a command, and returns a figure in its unit.
type meter struct {
	unit string
	runs int
	read func(context.Context, *exec.Cmd) (float64, error)
}

var (
	wallTime = meter{milliseconds, queryRuns, func(ctx context.Context, cmd *exec.Cmd) (float64, error) {
		began := time.Now()
		err := runCommand(ctx, cmd, func() {})
		return float64(time.Since(began)) / float64(time.Millisecond), err
	}}
	commandTime = meter{milliseconds, queryRuns, func(ctx context.Context, cmd *exec.Cmd) (float64, error) {
		if err := runCommand(ctx, cmd, func() {}); err != nil {
			return 0, err
		}
		return processorMs(cmd), nil
	}}
	// The peak that Linux reports at a process's end includes that of its parent.
	peakMemory = meter{mebibytes, 1, func(ctx context.Context, cmd *exec.Cmd) (mib float64, err error) {
		err = runCommand(ctx, cmd, func() { mib = max(mib, processFigure(cmd, "status", "VmHWM")/1024) })
		return mib, err
	}}
)

// processorMs returns the processor time of a command that has ended.
func processorMs(cmd *exec.Cmd) float64 {
	return float64(cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()) / float64(time.Millisecond)
}

// measureFormat times the queries on a file in the format that the work is named after.
func measureFormat(title string) func(context.Context, *lab, work, *report) error {
	return func(ctx context.Context, l *lab, w work, r *report) error {
		return l.queryFile(ctx, w, r, title, w.name, l.rows, wallTime, filterQuery, fewGroups, manyGroups)
	}
}

func measureSmallFile(ctx context.Context, l *lab, w work, r *report) error {
	return l.queryFile(ctx, w, r, fmt.Sprintf("CSV of %d rows", smallRows), "csv", smallRows, wallTime, groupQuery("channel"))
}

func measureGrowth(ctx context.Context, l *lab, w work, r *report) error {
	for _, rows := range []int{l.rows, 10 * l.rows} {
		if err := l.queryFile(ctx, w, r, fmt.Sprintf("memory, JSON of %d rows", rows), "json", rows, peakMemory, filterQuery, fewGroups); err != nil {
			return err
		}
	}
	return nil
}

// queryFile writes a file of events, and measures each query on each side.
func (l *lab) queryFile(ctx context.Context, w work, r *report, title, format string, rows int, m meter, queries ...fileQuery) error {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	dir, file := l.newJob(w.name, "").dir, "events."+format
	defer os.RemoveAll(dir)
	if err := l.writeInput(ctx, w, dir, file, rows); err != nil {
		return err
	}
	return l.compareQueries(ctx, w, r, title, dir, file, m, queries...)
}

// compareQueries measures each query on each side, and fails unless their results are equal.
func (l *lab) compareQueries(ctx context.Context, w work, r *report, title, dir, file string, m meter, queries ...fileQuery) error {
	for _, q := range queries {
		var first []byte
		for _, side := range slices.Repeat(w.sides, m.runs) {
			figure, got, err := l.query(ctx, side, dir, file, q, m)
			if err != nil {
				return fmt.Errorf("%s: %w", side, err)
			}
			if first == nil {
				first = got
			} else if err := sameLines(got, first); err != nil {
				return fmt.Errorf("%s differs from %s: %w", side, w.sides[0], err)
			}
			if q.title == "" {
				q.title = fmt.Sprint(bytes.Count(got, []byte{'\n'}), " groups")
			}
			r.add(w, title+", "+q.title, m.unit, side, figure)
			fmt.Fprintf(os.Stderr, "%-9s %-9s %7.0f %s %s\n", w.name, side, figure, m.unit, q.title)
		}
	}
	return nil
}

// writeInput writes the events as JSON, which DuckDB converts to the other formats.
func (l *lab) writeInput(ctx context.Context, w work, dir, file string, rows int) error {
	if err := writeFiles(dir, nil); err != nil {
		return err
	}
	if _, err := writeEvents(filepath.Join(dir, "events.json"), w, stage{0, rows - closers}); err != nil || file == "events.json" {
		return err
	}
	return runCommand(ctx, l.duckdbCopy(dir, "FROM 'events.json'", file), func() {})
}

// query returns a side's figure and its results.
func (l *lab) query(ctx context.Context, side, dir, file string, q fileQuery, m meter) (float64, []byte, error) {
	const out = "results.json"
	defer os.Remove(filepath.Join(dir, out))
	var cmd *exec.Cmd
	sql := fmt.Sprintf(q.sql, file)
	switch {
	case side == duckdb:
		cmd = l.duckdbCopy(dir, sql, out)
	case q.flags == nil:
		cmd = commandLine(dir, "query", sql, "--out", out)
	default:
		cmd = commandLine(dir, append([]string{"query", file, "--out", out}, q.flags...)...)
	}
	if side == otherRevision {
		cmd.Path = l.twin
	}
	figure, err := m.read(ctx, cmd)
	if err != nil {
		return 0, nil, err
	}
	results, err := os.ReadFile(filepath.Join(dir, out))
	return figure, results, err
}

func (l *lab) duckdbCopy(dir, query, to string) *exec.Cmd {
	return l.duckdbRun(dir, fmt.Sprintf("COPY (%s) TO '%s'", query, to))
}

func (l *lab) duckdbRun(dir, sql string) *exec.Cmd {
	cmd := peerkit.DuckDB(l.kits[duckdb], runtime.GOMAXPROCS(0), sql)
	cmd.Dir = dir
	return cmd
}

// runCommand runs cmd to its end, and calls poll meanwhile.
func runCommand(ctx context.Context, cmd *exec.Cmd, poll func()) error {
	var messages strings.Builder
	cmd.Stderr = &messages
	if err := cmd.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case <-time.After(10 * time.Millisecond):
			poll()
		case err := <-ended:
			if err != nil {
				return fmt.Errorf("%w: %s", err, &messages)
			}
			return nil
		}
	}
}

// sameLines returns an error that shows the first difference.
func sameLines(got, want []byte) error {
	for n := 1; len(got)+len(want) > 0; n++ {
		var a, b []byte
		a, got, _ = bytes.Cut(got, []byte{'\n'})
		if b, want, _ = bytes.Cut(want, []byte{'\n'}); !bytes.Equal(a, b) {
			return fmt.Errorf("line %d is %q, not %q", n, a, b)
		}
	}
	return nil
}
