package lifecycle

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/engine"
)

// A tally holds what the checks need to know of the runs so far.
type tally struct {
	interrupted bool // a worker was stopped, crashed or froze in the middle of a run
	rewound     bool // streams may have their rows any number of times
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

// checkSinks compares every sink with the model. A stream lacks as many rows as the last run says that it has held back.
func (w *world) checkSinks(last engine.Stats) {
	held := map[string]int{}
	for _, n := range last.Nodes {
		held[n.Name] = int(n.HeldBack)
	}
	if w.pipeline.judged && held[lateTopic] > 0 { // the model takes the engine's word, which a later run will give
		return
	}
	m := w.model(w.played)
	results := w.results(m)
	for _, name := range sortedKeys(results) {
		s := w.pipeline.sink(name)
		r, got, want := m[s.from], results[name], bag{}
		for _, x := range r.rows {
			want[r.show(x.values)]++
		}
		lacks, surplus, what := want.minus(got), got.minus(want), "table"
		if !r.table {
			what = "stream"
		}
		if w.rewound && !r.table {
			surplus = slices.DeleteFunc(surplus, func(row string) bool { return want[row] > 0 })
		}
		switch {
		case len(lacks) > held[name]:
			violated("a "+what+" lacks rows", "%s has %d rows held back, but lacks\n%s\nand should not have\n%s", s.name, held[name], lines(lacks), lines(surplus))
		case len(surplus) > 0:
			violated("a "+what+" has too many rows", "%s should not have\n%s", s.name, lines(surplus))
		case held[name] > 0 && (r.table || !r.waits && !isRejects(s.from)):
			violated("final rows are held back", "%s lacks\n%s", s.name, lines(lacks))
		case len(lacks) < held[name] && !w.rewound:
			violated("held rows are miscounted", "%s has %d rows held back, but lacks only\n%s", s.name, held[name], lines(lacks))
		}
		w.checkMarks(name, r, want, held[name])
	}
}

// checkCounts compares what the runs have counted with the model.
func (w *world) checkCounts() {
	if w.rewound {
		return
	}
	var late, provisional, aborts int64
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
}
