package dataflow

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/operators/columnar"
)

// oldRows counts the rows that reach an operator with expiring keys although they are behind the watermark of an earlier run,
// as the rows of a new file can be. They are not late, but keys have already expired without them.
type oldRows struct {
	finalRows
	until int64  // the earlier run's watermark; MinTime in other operators
	file  string // the path of the pipeline's file
}

// checkOldRows counts the rows of a batch that are behind the earlier run's watermark.
func (t *task) checkOldRows(b *columnar.Batch) {
	if t.min.min >= t.oldRows.until || b.EventTime == nil {
		return
	}
	for i := range b.Selected() {
		if b.EventTime[i] < t.oldRows.until && (b.Before == nil || b.Before[i] < t.oldRows.until) {
			t.oldRows.add(t.node, b, []int32{i})
		}
	}
}

// report adds a warning about the old rows since the last barrier to the open epoch.
func (o *oldRows) report(lose func(monitor.Lost)) {
	if o.rows == 0 {
		return
	}
	text := fmt.Sprintf("%s came after it had expired its keys up to %s, so its table can differ from that of one run over all input; to correct it, run %s",
		o.subject(), eventtime.Time(o.until).UTC().Format(time.RFC3339), o.rewind(o.file))
	lose(monitor.Lost{Node: o.at, Kind: monitor.LossLateKept, Text: text, Blamed: o.rows})
	o.finalRows = finalRows{}
}
