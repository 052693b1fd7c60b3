package ask

import (
	"context"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// timeWatch observes the times of rows, in microseconds.
type timeWatch struct {
	recordTime        string    // the column with the record's time, or ""
	partition, offset string    // likewise, if firstOf is needed
	open              *openRows // if set, it sees each batch too

	gaps  atomic.Bool // some row has no time
	ahead atomic.Bool // a range that ends now has left out a row

	mu          sync.Mutex
	first, last int64
	lead, lag   int64              // the most that a row is ahead of its record, and behind it
	firsts      map[int64]firstRow // by partition
}

// firstRow is the row with the least offset so far.
type firstRow struct{ offset, time int64 }

func newTimeWatch() *timeWatch {
	return &timeWatch{first: columnar.MaxTime, last: columnar.MinTime, firsts: map[int64]firstRow{}}
}

func (w *timeWatch) observe(b *columnar.Batch) {
	if w.open != nil {
		w.open.observe(b)
	}
	written := b.EventTime
	if i := b.Schema.Index(w.recordTime); i >= 0 {
		written = columnar.Int64s(b.Cols[i])
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for row := range b.Selected() {
		switch t := b.EventTime[row]; {
		case t == columnar.MinTime:
			w.gaps.Store(true)
		case b.Keys != nil: // a keyFilter has dropped the row, which a later record may delete
			w.include(w.first, w.last, t-written[row], written[row]-t)
		default:
			w.include(t, t, t-written[row], written[row]-t)
		}
	}
	if w.offset == "" {
		return
	}
	partitions, offsets := columnar.Int64s(b.Cols[b.Schema.Index(w.partition)]), columnar.Int64s(b.Cols[b.Schema.Index(w.offset)])
	for row := range b.Selected() {
		first, seen := w.firsts[partitions[row]]
		if b.EventTime[row] != columnar.MinTime && (!seen || offsets[row] < first.offset) {
			w.firsts[partitions[row]] = firstRow{offsets[row], b.EventTime[row]}
		}
	}
}

// firstOf returns the time of a partition's first row, if it has seen any.
func (w *timeWatch) firstOf(partition int32) (at int64, seen bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	first, seen := w.firsts[int64(partition)]
	return first.time, seen
}

func (w *timeWatch) include(first, last, lead, lag int64) {
	w.first, w.last = min(w.first, first), max(w.last, last)
	w.lead, w.lag = max(w.lead, lead), max(w.lag, lag)
}

// maxRereadRows is the size up to which a file is read again for its span of time.
const maxRereadRows = 200_000

// observeSource adds times that the query has not looked at: those at both ends of a topic, or those of a
// file that is small, or of which a range has left rows unread. It serves only notes, so it ignores errors.
func (p *Plan) observeSource(ctx context.Context, read, unread int64) {
	observe := func(t *topicInput) {
		if seen := p.probeTimes(ctx, t, false); seen != nil {
			p.times.include(seen.first, seen.last, seen.lead, seen.lag)
		}
	}
	ranged := p.q.From+p.q.To != ""
	if p.topic != nil {
		head, tail := p.topic.bothProbes()
		observe(head)
		observe(tail)
	} else if p.pipe == "" && (ranged && unread > 0 || !ranged && p.source != nil && p.surveyed <= headRows && read+unread <= maxRereadRows) {
		observe(nil)
	}
}

// observeFirstRecords finds where a topic begins that has deleted records, unless the query has surely seen that. Held
// rows can lack the first record. So can a table, in which a later record may have replaced it.
func (r *run) observeFirstRecords(ctx context.Context) {
	if r.times.offset == "" || !r.isInOrderOfTime() || r.declared.Key == nil && !r.readsSpan() {
		return
	}
	head, _ := r.topic.bothProbes()
	if seen := r.probeTimes(ctx, head, true); seen != nil {
		maps.Copy(r.times.firsts, seen.firsts)
	}
}

// probeTimes reads the times of some of a topic's records, or of the plan's file if t is nil. It returns nil if it cannot.
// With replaced, it includes the records that later ones replace.
func (p *Plan) probeTimes(ctx context.Context, t *topicInput, replaced bool) *timeWatch {
	probe := *p
	probe.topic = t
	probe.sql = nil
	probe.surveyed = question.NoLimit
	probe.readsAll = true
	probe.env.Progress = nil
	probe.env.Note = nil
	probe.q = Query{Source: p.q.Source, Time: p.q.Time, Zone: p.q.Zone, Skew: p.q.Skew, From: "0", Where: "false", Select: []string{"1"}, SkipErrors: true}
	probe.q.Records = replaced
	probe.settings.To, probe.settings.Now = time.Time{}, time.Time{}
	if probe.build() != nil {
		return nil
	}
	_ = probe.newRun(NewWriter(io.Discard, "json", false, nil)).run(ctx)
	return probe.times
}

// bothProbes returns inputs of the topic's first and last records.
func (t *topicInput) bothProbes() (head, tail *topicInput) {
	head, tail = new(*t), new(*t)
	head.readFromLog()
	tail.readFromLog()
	head.from = head.starts
	head.ends, tail.from = head.bothEnds(head.starts, infer.QueryRecords)
	return head, tail
}

// noteTimes explains an empty answer, and warns if seeking may have skipped rows.
func (r *run) noteTimes(ctx context.Context) {
	if r.sql != nil && !r.chain.Timed {
		return
	}
	w := r.times
	seeks := r.topic != nil && !maps.Equal(r.topic.from, r.topic.starts)
	empty := r.summary.Rows == 0 || r.summary.Read+r.unread.Load() == 0
	if s := r.settings; !s.To.IsZero() && s.To.Equal(s.From) {
		r.note("the range is empty, since its end is not a part of it; to get one day, end with the next")
	}
	if empty {
		r.observeSource(ctx, r.summary.Read, r.unread.Load())
	}
	if empty && w.first <= w.last {
		r.note(fmt.Sprintf("no rows match; the times seen in %s run from %s to %s", r.q.Source, question.TimeText(time.UnixMicro(w.first)), question.TimeText(time.UnixMicro(w.last))))
	}
	skew := r.settings.Skew.Microseconds()
	if seeks && w.lead > skew || r.topic != nil && !r.topicRange().StopAfter.IsZero() && w.lag > skew {
		r.note(fmt.Sprintf("rows can be missing: the query seeks by the times of records, and those of some rows differ from them by more than %s; leave out %s to read everything",
			spec.DurationText(r.settings.Skew), r.spell("skew", r.q.Skew)))
	}
}
