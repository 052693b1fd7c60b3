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
// chains. A new partition's start at the watermark of the others counts as such an advance, but has its own explanation.
type idleLateness struct {
	splits []*splitTask // the splits that can become idle, or began as new partitions

	mu     sync.Mutex // guards rows and oldest
	rows   int64      // the rows that idle advances have made late in this execution
	oldest int64      // none of those rows is earlier
}

// watch adds a split, if its watermark can be ahead of its rows.
func (p *idleLateness) watch(t *splitTask) {
	if !t.time.CanIdle() && t.time.began == nil {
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
	began  *int64 // the split's first watermark, if the row was behind even that; otherwise nil
}

// isBeforeStart reports whether a late row is older than the watermark at which the split began as a new partition.
func (st *splitTime) isBeforeStart(row lateRow) bool { return st.began != nil && row.time < *st.began }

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
		return a != nil && a.Explains(row.time, row.watermark) || s.time.isBeforeStart(row) && row.watermark == *s.time.began
	})
	if i < 0 {
		return false
	}
	p := &l.afterIdle
	p.rows++
	if p.rows == 1 || row.time < p.row.time {
		p.row, p.source = row, splits[i].node
		p.began = nil
		if st := &splits[i].time; st.isBeforeStart(row) {
			p.began = st.began
		}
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

	split, rewind := cmp.Or(late.split, "a partition of "+late.source.Name), finalRows{at: late.row.at, time: p.oldest}
	if late.began != nil {
		return fmt.Sprintf("a new topic or partition begins at the watermark of the others: %s began at %s, and has older rows. To count these rows, run %s. To accept such rows next time, raise out_of_order",
			split, time.UnixMicro(*late.began).UTC().Format(time.RFC3339), rewind.rewind(file)), p.rows
	}
	settings := late.source.EventTime
	remedy := "set `on_silence: wait` in event_time if the whole source pauses, and raise idle if only some partitions do"
	if settings.Waits {
		remedy = "raise idle"
	}
	return fmt.Sprintf("the input has paused: %s had no rows for %s (idle), so its watermark moved on to %s without them. To count these rows, run %s. To wait next time, %s",
		split, spec.DurationText(settings.Idle),
		time.UnixMicro(late.row.watermark).UTC().Format(time.RFC3339), rewind.rewind(file), remedy), p.rows
}
