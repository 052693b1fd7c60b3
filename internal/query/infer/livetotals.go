package infer

import (
	"fmt"
	"sync"

	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/operators/columnar"
)

// LiveTotals leaves out rows of totals as they come, for a query that cannot survey its input first.
// Its methods can be called from any goroutine.
type LiveTotals struct {
	Note func(Finding) // must be set before the first row

	mu     sync.Mutex
	finder totalsFinder
	sheets map[string]*sheet // by split
	taken  map[*label]bool   // those of which a row was left out
	err    error
}

// LiveTotals returns a filter for the rows of s. It knows which labels the survey has found on ordinary rows.
func (s *Source) LiveTotals() *LiveTotals {
	t := &LiveTotals{finder: s.newTotalsFinder(s.Columns), sheets: map[string]*sheet{}, taken: map[*label]bool{}}
	for _, l := range s.wrongLabels {
		t.finder.labels = append(t.finder.labels, &l)
	}
	return t
}

// Select appends the rows of b that stay to sel. Once Err is set, none does.
func (t *LiveTotals) Select(b *columnar.Batch, sel []int32) []int32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := &t.finder
	f.sheet = t.sheets[b.Pos.Split]
	for row := range b.Selected() {
		if f.sheet == nil || fileline.Line(b.Pos.Offset[row]) <= f.line { // the file is new, or was emptied
			f.sheet = newSheet(b.Pos.Split, len(f.summed))
			t.sheets[b.Pos.Split] = f.sheet
		}
		f.addRow(b, int(row))
		if t.err == nil && t.keeps(f.lastLabel) {
			sel = append(sel, row)
		}
	}
	if f.doubt != nil {
		t.Note(*f.doubt)
	}
	return sel
}

// keeps reports whether the latest row stays, given its label or nil.
func (t *LiveTotals) keeps(l *label) bool {
	f := &t.finder
	switch {
	case l == nil:
		return true
	case l.wrong && t.taken[l]:
		t.err = fmt.Errorf("%s was left out as the %q of the rows above it, but %s has that label and is no such sum", l.where, l.text, f.where())
	case l.wrong:
		f.doubtLabel(l)
		return true
	case !t.taken[l]:
		t.taken[l] = true
		if len(t.taken) <= notedLabels {
			t.Note(l.finding())
		}
	}
	return false
}

// Err returns an error if a later row has shown that one was left out wrongly.
func (t *LiveTotals) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}
