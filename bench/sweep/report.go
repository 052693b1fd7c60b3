package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

const nameWidth = 76

// A report prints each trial's line as soon as it is known, and repeats the important ones at the end.
type report struct {
	began time.Time

	adding           sync.Mutex // guards the rest while labs run
	trials           int
	misses, failures []string
	overDuckDB       []ranked
}

type ranked struct {
	ratio float64
	line  string
}

func (r *report) begin() {
	r.began = time.Now()
	fmt.Printf("%-*s %9s %9s %-8s %6s %6s %6s\n", nameWidth, "processor time of a row, in ns", "ours", "peer", "", "ratio", "limit", "growth")
}

func (r *report) skip(t trial, why string) { fmt.Printf("%-*s skipped: %s\n", nameWidth, t.name, why) }

func (r *report) add(t trial, f figure, err error) {
	r.adding.Lock()
	defer r.adding.Unlock()
	r.trials++
	if err != nil {
		line := fmt.Sprintf("%-*s FAILED: %.500s", nameWidth, t.name, strings.Join(strings.Fields(err.Error()), " "))
		r.failures = append(r.failures, line)
		fmt.Println(line)
		return
	}
	line := fmt.Sprintf("%-*.*s %9.0f %9.0f %-8s %6.2f %6s %6s", nameWidth, nameWidth, t.name, f.ours, f.peer, t.versus, f.ours/f.peer, unlessZero(t.limit), unlessZero(f.growth))
	if t.limit > 0 && t.exceeds(f, t.limit, 1) {
		line += " MISS"
		r.misses = append(r.misses, line)
	}
	if t.versus == duckDB && f.ours-f.peer > functionSlackNs {
		r.overDuckDB = append(r.overDuckDB, ranked{f.ours / f.peer, line})
	}
	fmt.Println(strings.TrimRight(line, " "))
}

func unlessZero(x float64) string {
	if x == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f", x)
}

// end returns an error if a trial has failed. A miss is no failure, since it depends on the machine.
func (r *report) end() error {
	slices.SortFunc(r.overDuckDB, func(a, b ranked) int { return cmp.Compare(b.ratio, a.ratio) })
	var worst []string
	if len(r.overDuckDB) > 0 {
		worst = append(worst, "\nthe worst ratios over DuckDB")
	}
	for _, w := range r.overDuckDB[:min(5, len(r.overDuckDB))] {
		worst = append(worst, strings.TrimRight(w.line, " "))
	}
	fmt.Printf("\n%d trials in %v, with %d failures and %d misses\n", r.trials, time.Since(r.began).Round(time.Second), len(r.failures), len(r.misses))
	for _, line := range slices.Concat(r.failures, r.misses, worst) {
		fmt.Println(line)
	}
	if len(r.failures) > 0 {
		return fmt.Errorf("%d trials failed", len(r.failures))
	}
	return nil
}
