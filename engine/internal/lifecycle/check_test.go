package lifecycle

import (
	"fmt"
	"slices"
	"strings"
)

// A tally holds what the checks need to know of the runs so far.
type tally struct {
	// runs holds, for each run, the number of events before it. Any run may have reached the end of
	// its input and written provisional rows.
	runs []int
	// forgotAt is the event at which the changelog lost the record of provisional rows; 0 if none.
	forgotAt    int
	interrupted bool // a worker was stopped, crashed or froze in the middle of a run
	crashed     bool // a worker crashed or froze, and may not have counted its last commit
	rewound     bool // streams may have their rows any number of times
}

func (w *world) noteRun() {
	if !slices.Contains(w.runs, w.played) {
		w.runs = append(w.runs, w.played)
	}
}

// A bag is a multiset of rows.
type bag map[string]int

// minus returns the rows that b has more often than o, once for each surplus copy.
func (b bag) minus(o bag) (rows []string) {
	for _, r := range sortedKeys(b) {
		rows = append(rows, slices.Repeat([]string{r}, max(0, b[r]-o[r]))...)
	}
	return rows
}

func lines(rows []string) string { return "     " + strings.Join(rows, "\n     ") }

// show formats the columns of a row that the model knows.
func (r relation) show(v values) string {
	return v.format(r.names(text, number, instant, list, halves, other))
}

// results returns the rows that each sink holds.
func (w *world) results(m model) map[string]bag {
	all := map[string]bag{}
	for _, s := range w.current().sinks {
		r := m[w.pipeline.sink(s.name).from]
		all[s.name] = bag{}
		for _, v := range s.rows(w, r) {
			all[s.name][r.show(v)]++
		}
	}
	return all
}

// checkSinks compares every sink with the model.
func (w *world) checkSinks() {
	m := w.model(w.played)
	results := w.results(m)
	for _, name := range sortedKeys(results) {
		s := w.pipeline.sink(name)
		r, got, want := m[s.from], results[name], bag{}
		for _, x := range r.rows {
			want[r.show(x.values)]++
		}
		most, what := want, "table"
		if !r.table {
			what = "stream"
			if !w.pipelineAfter(0).follows() {
				most = w.withProvisionalRows(s.from)
			}
		}
		lacks, surplus := want.minus(got), got.minus(most)
		if w.rewound && !r.table {
			surplus = slices.DeleteFunc(surplus, func(row string) bool { return most[row] > 0 })
		}
		switch {
		case lacks != nil:
			violated("a "+what+" lacks rows", "%s lacks\n%s\nand should not have\n%s", s.name, lines(lacks), lines(surplus))
		case len(surplus) > 0:
			violated("a "+what+" has too many rows", "%s should not have\n%s", s.name, lines(surplus))
		}
		w.checkMarks(name, r, want, most)
	}
}

// withProvisionalRows returns the most that a stream's sink may hold: every run adds those of its
// rows that the run before did not have.
func (w *world) withProvisionalRows(port string) bag {
	most, before := bag{}, bag{}
	for _, events := range w.runs {
		r, now := w.model(events)[port], bag{}
		for _, x := range r.rows {
			identity := fmt.Sprint(x.time, x.values)
			if now[identity]++; now[identity] > before[identity] {
				most[r.show(x.values)]++
			}
			if events == w.forgotAt && r.waits {
				most[r.show(x.values)]++
			}
		}
		before = now
	}
	return most
}

// checkCounts compares what the runs have counted with the model and the sinks.
func (w *world) checkCounts() {
	if w.rewound {
		return
	}
	var late, provisional, aborts int64
	outdated := map[string]int64{}
	for _, k := range w.workers {
		stats := k.pipeline.Stats()
		aborts += stats.Aborts
		for _, l := range stats.Losses {
			if l.Kind == "late" {
				provisional += l.Provisional
			}
		}
		for _, n := range stats.Nodes {
			late += n.Late
			outdated[n.Name] += n.Outdated
		}
	}
	m, wantLate := w.model(w.played), 0
	for _, r := range m {
		wantLate += r.late
	}
	// A row that is read again counts again, and so does one that only the end of input releases.
	if late < int64(wantLate) || late > int64(wantLate)+provisional && !w.interrupted && aborts == 0 {
		violated("late rows are miscounted", "the runs counted %d instead of %d", late, wantLate)
	}
	if w.crashed || w.forgotAt > 0 {
		return
	}
	for name, got := range w.results(m) {
		r := m[w.pipeline.sink(name).from]
		if surplus := len(got.minus(nil)) - len(r.rows); !r.table && outdated[name] != int64(surplus) {
			violated("outdated rows are miscounted", "%s holds %d, and the runs counted %d", name, surplus, outdated[name])
		}
	}
}
