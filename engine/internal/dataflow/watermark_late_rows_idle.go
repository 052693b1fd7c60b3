package dataflow

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// idleLateness tells the rows that are late after a pause of the input from those that are out of order. All chains of an
// execution share it, so that one rewind counts the rows of all.
type idleLateness struct {
	splits []*splitTask // that can be idle

	mu     sync.Mutex
	rows   int64
	oldest int64 // no such row is earlier
}

// watch adds a split.
func (p *idleLateness) watch(t *splitTask) {
	if !t.time.CanIdle() {
		return
	}
	p.splits = append(p.splits, t)
	t.chain.late.split = t
}

// idleLateRows sums up such rows of one chain.
type idleLateRows struct {
	rows int64
	// These are of the oldest:
	row    lateRow
	source *dsl.Node
	split  string // in words; "" if unknown
}

// addIfAfterIdle reports whether an idle split has made a row late. Behind a keyed operator, any split may have.
func (l *lateRows) addIfAfterIdle(row lateRow) bool {
	splits := l.idleLateness.splits
	if l.head.Kind == dsl.Source {
		splits = []*splitTask{l.split}
	}
	i := slices.IndexFunc(splits, func(s *splitTask) bool {
		if s == nil {
			return false
		}
		a := s.time.advance.Load()
		return a != nil && a.Explains(row.time, row.watermark)
	})
	if i < 0 {
		return false
	}
	p := &l.afterIdle
	p.rows++
	if p.rows == 1 || row.time < p.row.time {
		p.row, p.source = row, splits[i].node
		if l.split != nil {
			p.split = l.split.split.ID
			if writer := l.split.time.Writer(); writer != "" {
				p.split += ", which pipeline " + writer + " writes,"
			}
		}
	}
	return true
}

// explain returns the cause and the remedies, and the number of such rows in the execution. file is the pipeline's, or "".
func (p *idleLateness) explain(late idleLateRows, file string) (text string, rows int64) {
	began := columnar.MinTime // splits that have yet to resume have no earlier rows
	for _, s := range p.splits {
		if a := s.time.advance.Load(); a != nil && a.From < a.To && s.node == late.source {
			began = max(began, a.From)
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
