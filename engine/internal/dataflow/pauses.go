package dataflow

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// idleAdvance is how far a split's watermark has moved without a row. A row in between was in order, and is late
// only because it was delayed.
type idleAdvance struct{ from, to int64 }

// extended returns the advance after another one. a can be nil.
func (a *idleAdvance) extended(from, to int64) *idleAdvance {
	switch {
	case to <= from:
		return a
	case a != nil && a.to == from:
		return &idleAdvance{a.from, to}
	}
	return &idleAdvance{from, to}
}

// noteAdvance follows a step in which the watermark may have moved without a row.
func (s *splitTask) noteAdvance(from int64) {
	s.advance.Store(s.advance.Load().extended(from, s.clock.watermark))
}

// pauses tells the rows that are late after a pause of the input from those that are out of order. All chains of an
// execution share it, so that one rewind counts the rows of all.
type pauses struct {
	splits []*splitTask // that can be idle

	mu     sync.Mutex
	rows   int64
	oldest int64 // no such row is earlier
}

// watch adds a split. Its committed watermark can be the result of an earlier execution's advance.
func (p *pauses) watch(t *splitTask, at Split) {
	if t.clock.idle == 0 {
		return
	}
	p.splits = append(p.splits, t)
	t.chain.late.split = t
	if at.Newest != nil {
		t.noteAdvance(eventtime.Sub(*at.Newest, t.clock.disorder))
	}
}

// pausedRows sums up such rows of one chain.
type pausedRows struct {
	rows int64
	// These are of the oldest:
	row    lateRow
	source *dsl.Node
	split  string // in words; "" if unknown
}

// addIfPaused reports whether an idle split has made a row late. Behind a keyed operator, any split may have.
func (l *lateRows) addIfPaused(row lateRow) bool {
	splits := l.pauses.splits
	if l.head.Kind == dsl.Source {
		splits = []*splitTask{l.split}
	}
	i := slices.IndexFunc(splits, func(s *splitTask) bool {
		if s == nil {
			return false
		}
		a := s.advance.Load()
		return a != nil && a.to == row.watermark && a.from <= row.time
	})
	if i < 0 {
		return false
	}
	p := &l.paused
	p.rows++
	if p.rows == 1 || row.time < p.row.time {
		p.row, p.source = row, splits[i].node
		if l.split != nil {
			p.split = l.split.split.ID
			if h := l.split.clock.hold; h != nil && h.Pipeline != "" {
				p.split += ", which pipeline " + h.Pipeline + " writes,"
			}
		}
	}
	return true
}

// explain returns the cause and the remedies, and the number of such rows in the execution. file is the pipeline's, or "".
func (p *pauses) explain(late pausedRows, file string) (text string, rows int64) {
	began := columnar.MinTime // splits that have yet to resume have no earlier rows
	for _, s := range p.splits {
		if a := s.advance.Load(); a != nil && s.node == late.source {
			began = max(began, a.from)
		}
	}
	since := late.row.time
	if began != columnar.MinTime {
		since = min(since, began)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rows == 0 || since < p.oldest {
		p.oldest = since
	}
	p.rows += late.rows

	settings := late.source.EventTime
	remedy := "set `on_silence: wait` in event_time if the whole source pauses, and raise idle if only some partitions do"
	if settings.Waits {
		remedy = "raise idle"
	}
	rewind := finalRows{at: late.row.at, time: p.oldest}
	return fmt.Sprintf("the input has paused: %s had no rows for %s (idle), so its watermark moved on to %s without them. To count these rows, run %s. To wait next time, %s",
		cmp.Or(late.split, "a partition of "+late.source.Name), spec.DurationText(settings.Idle),
		time.UnixMicro(late.row.watermark).UTC().Format(time.RFC3339), rewind.rewind(file), remedy), p.rows
}
