package dataflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// blameRows is how many late rows behind one watermark suggest that a misdated row has set that watermark, even if most rows
// are in time: one hundred.
const blameRows = 100

// misdatedBy is how far a watermark must have jumped past the late rows before the row that moved it is suspected of a wrong
// date: one minute. Plain disorder leaves hardly a gap, and a smaller max_ahead would fail good rows.
const misdatedBy = time.Minute

// lateRows counts the late rows of one chain, and words the warning about them. A row counts once, however many operators find
// it late. In a split's chain, lateRows also finds the row whose watermark has made the most rows late.
type lateRows struct {
	head  *dsl.Node
	total *atomic.Int64  // the shard's count of late rows
	tally *monitor.Tally // its chain's
	plan  *plan.Plan

	idleLateness *idleLateness
	split        *splitTask // the split that runs the chain, if idleLateness watches it; otherwise nil

	batch []lateRow // the late rows of the batch that is passing through the chain
	fates []string  // where the rows were late whose late port is not read, and what became of them
	port  string    // the late port of the first such row, unless the file already handles it as an error row
	sinks string    // see monitor.Loss.Sinks

	rows, late int64        // all rows and late rows, since the chain was built
	lost, kept int64        // late rows since the last barrier: those whose late port is not read, and the others
	leader     watermarkRow // the row with the split's highest event time
	current    watermarkRow // the row that has set the watermark of the latest late row
	worst      watermarkRow // the row that has made the most rows late, since the last barrier
	final      finalRows    // the rows behind an operator's floor, since the last barrier
	afterIdle  idleLateRows // the rows that an idle advance has made late, since the last barrier
	oldest     int64        // the earliest event time of a late row, since the last barrier
	rewound    string       // an upstream pipeline that has gone back in event time since the last barrier, or ""
}

type lateRow struct {
	at                  *dsl.Node
	id, time, watermark int64
	unread              bool // nothing reads its late port
}

// watermarkRow is a row that has moved the watermark.
type watermarkRow struct {
	time   int64
	split  string // "" if this chain has not seen the row
	offset int64
	late   int64 // how many rows were late behind its watermark
	newest int64 // the highest event time of those late rows
}

// add records rows of b that are late at an input of an operator. fate says what has become of them, and is "" if their late
// port is read. final holds the rows that only the operator's floor has made late; see exchange.LateFunc.
func (l *lateRows) add(at *dsl.Node, input int, b *columnar.Batch, rows, final []int32, fate string) {
	l.final.add(at, b, final)
	if fate != "" && !slices.Contains(l.fates, fate) {
		l.fates = append(l.fates, fate)
		if at.OnLate != dsl.RouteLate {
			l.port = cmp.Or(l.port, latePortOf(at, input))
		}
	}
	for _, i := range rows {
		row := lateRow{at: at, id: int64(i), time: b.EventTime[i], watermark: columnar.MinTime, unread: fate != ""}
		if b.Pos != nil && b.Pos.From == nil {
			row.id = b.Pos.Offset[i] // an operator may have moved the row
		}
		if len(final) > 0 && final[0] == i {
			final = final[1:] // no row has moved the floor
		} else if b.Before != nil {
			row.watermark = b.Before[i]
		}
		l.batch = append(l.batch, row)
	}
}

// endBatch counts the late rows of a batch of the chain's head, after all branches have processed that batch.
func (l *lateRows) endBatch(b *columnar.Batch) {
	l.rows += int64(b.Len())
	slices.SortFunc(l.batch, func(a, b lateRow) int { return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.time, b.time)) })
	late := l.late
	for rest := l.batch; len(rest) > 0; l.late++ {
		row := rest[0]
		for ; len(rest) > 0 && rest[0].id == row.id && rest[0].time == row.time; rest = rest[1:] {
			row.unread = row.unread || rest[0].unread
		}
		if l.lost+l.kept == 0 || row.time < l.oldest {
			l.oldest = row.time
		}
		if row.unread {
			l.lost++
		} else {
			l.kept++
		}
		if !l.addIfAfterIdle(row) {
			l.blame(row, b)
		}
	}
	l.batch = l.batch[:0]
	if l.late > late {
		l.total.Add(l.late - late)
		l.tally.LateRows += l.late - late
	}
}

// blame charges a late row to the row that has set its watermark.
func (l *lateRows) blame(row lateRow, b *columnar.Batch) {
	if l.head.EventTime == nil || row.watermark <= row.time {
		return
	}
	if t := eventtime.Add(row.watermark, l.head.EventTime.OutOfOrder.Microseconds()); t != l.current.time || l.current.late == 0 {
		l.current = l.find(t, b)
	}
	if l.current.late++; l.current.late == 1 || row.time > l.current.newest {
		l.current.newest = row.time
	}
	if l.current.late > l.worst.late {
		l.worst = l.current
	}
}

// trackLeader remembers the row with the split's highest event time, after a batch.
func (l *lateRows) trackLeader(highest int64, b *columnar.Batch) { l.leader = l.find(highest, b) }

// find returns the row that has raised the highest event time to t, in b or before.
func (l *lateRows) find(t int64, b *columnar.Batch) watermarkRow {
	if l.leader.time == t && l.leader.split != "" {
		return l.leader
	}
	if i := slices.Index(b.EventTime, t); i >= 0 && b.Pos != nil {
		return watermarkRow{time: t, split: b.Pos.Split, offset: b.Pos.Offset[i]}
	}
	return watermarkRow{time: t}
}

// report adds the late rows since the last barrier to the open epoch.
func (l *lateRows) report(lose func(monitor.Lost)) {
	if lost := l.loss(); lost.Text != "" {
		lose(lost)
	}
	if l.kept > 0 {
		lose(monitor.Lost{Node: l.head, Kind: monitor.LossLateRead, Rows: l.kept, Oldest: eventtime.Time(l.oldest), Sinks: l.sinks})
	}
	l.lost = 0
	l.kept = 0
	l.worst = watermarkRow{}
	l.final = finalRows{}
	l.afterIdle = idleLateRows{}
	l.rewound = ""
}

// loss describes the late rows since the last barrier by their main cause. The text is empty if no row was late, or only a few
// rows whose late port is read.
func (l *lateRows) loss() monitor.Lost {
	lost := monitor.Lost{Node: l.head, Kind: monitor.LossLateKept, Rows: l.lost, Oldest: eventtime.Time(l.oldest)}
	most := 2*l.late > l.rows && l.worst.late > 0
	subject := "rows are late; "
	switch {
	case l.lost+l.kept == 0:
		return lost
	case l.rewound != "":
		lost.Blamed = l.late
		lost.Text = "pipeline " + l.rewound + ", which writes the topic, has gone back in event time. If it was rewound, " +
			"these rows repeat earlier ones, and others may have counted twice; to mend that, repeat its rewind with --downstream"
	case l.afterIdle.rows > 0 && l.afterIdle.rows >= l.worst.late:
		lost.Text, lost.Blamed = l.idleLateness.explain(l.afterIdle, l.plan.Graph.Path)
		lost.Paused = true
	case l.final.rows > 0 && (l.lost == 0 || l.worst.late < blameRows || l.final.rows >= l.worst.late):
		lost.Text, lost.Blamed = l.final.explain(l.plan.Graph.Path), l.final.rows
		subject = ""
	case most || l.lost > 0 && l.worst.late >= blameRows:
		lost.Text, lost.Blamed = l.explain(), l.worst.late
		subject = "most rows are late; "
	case l.lost > 0:
		lost.Text = "raise out_of_order or lateness to wait for such rows"
		if l.port != "" {
			lost.Text += ", or add a sink with `from: " + l.port + "` to handle them"
		}
	default:
		return lost
	}
	if l.lost > 0 {
		lost.Kind, subject = monitor.LossLate, strings.Join(l.fates, "; ")+"; "
		lost.Sinks = l.sinks
	}
	lost.Text = subject + lost.Text
	return lost
}

// explain names the row that has made the most rows late, and the remedies.
func (l *lateRows) explain() string {
	m := l.worst
	dated := time.UnixMicro(m.time).UTC().Format(time.RFC3339Nano)
	cause := fmt.Sprintf("row %s:%d, dated %s, moved the watermark", m.split, fileline.Line(m.offset), dated)
	if m.split == "" {
		cause = "a row of an earlier run, or the time that the source was idle, moved event time to " + dated
	}
	gap := time.Duration(min(m.time-m.newest, int64(time.Duration(1<<62)/time.Microsecond))) * time.Microsecond
	unsorted := "raise out_of_order"
	if connector.LogTopic(l.head.Source) != "" {
		unsorted += ", or set event_time in the pipeline that writes the topic, if one does"
	}
	rewind := shell.Rewind(cmp.Or(l.plan.Graph.Path, "FILE"), "earliest")
	if gap-l.head.EventTime.OutOfOrder < misdatedBy {
		return fmt.Sprintf("%s. The rows are not sorted: %s; to count the late rows, then run %s", cause, unsorted, rewind)
	}
	limit := min(time.Hour, (gap / 2).Truncate(time.Second))
	remedy := fmt.Sprintf("set `max_ahead: %s` in event_time", spec.DurationText(limit))
	if _, read := l.plan.ErrorRoute(l.head); !read {
		remedy += " and add a sink with `from: errors` for such rows"
	}
	remedy += "; if the pipeline keeps its state, then"
	if set := l.head.EventTime.MaxAhead; set > 0 && set <= limit {
		remedy = "it may have passed max_ahead because no row followed it yet; to judge it again and count the late rows,"
	}
	return fmt.Sprintf("%s. If the rows are not sorted, %s. If that row is misdated, %s run %s", cause, unsorted, remedy, rewind)
}
