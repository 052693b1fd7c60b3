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

// idleLateness tells rows that are late because their split was idle, and its watermark advanced without them, from rows that
// are out of order. All chains of an execution share it, so that the rewind which the warning suggests covers the rows of all
// chains.
type idleLateness struct {
	splits []*splitTask // the splits that can become idle

	mu     sync.Mutex // guards rows and oldest
	rows   int64      // the rows that idle advances have made late in this execution
	oldest int64      // none of those rows is earlier
}

// watch adds a split, if it can become idle.
func (p *idleLateness) watch(t *splitTask) {
	if !t.time.CanIdle() {
		return
	}
	p.splits = append(p.splits, t)
	t.chain.late.split = t
}

// idleLateRows sums up the rows of one chain that an idle advance has made late.
type idleLateRows struct {
	rows int64
	// The oldest of the rows, and where it came from:
	row    lateRow
	source *dsl.Node
	split  string // the split as the warning names it; "" if unknown
}

// addIfAfterIdle counts a late row, and returns true, if an idle advance has made it late. Behind a keyed operator, the advance
// of any split can be the cause.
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

// explain returns the cause and the remedies, and how many rows idle advances have made late in the execution. file is the path
// of the pipeline's file, or "".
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
