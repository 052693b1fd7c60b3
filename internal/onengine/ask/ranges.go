package ask

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/onengine/infer"
	"github.com/millrace/millrace/internal/question"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// seekTime returns the record time from which rows can be in the range, or zero if any can.
func (p *Plan) seekTime() time.Time {
	if s := p.settings; !s.From.IsZero() && s.Skew != question.NoLimit {
		return s.From.Add(-s.Skew)
	}
	return time.Time{}
}

// canSeek reports whether earlier records can be skipped. In a table they cannot, unless the time is in its key.
func (p *Plan) canSeek() bool {
	key := p.declared.Key
	if key != nil && p.topic.sink != nil {
		return slices.Contains(p.topic.sink.Key, p.chain.TimeColumn)
	}
	return key == nil
}

// topicRange returns the records to read.
func (p *Plan) topicRange() topic.Range {
	r := topic.Range{From: map[int32]int64{}, Until: map[int32]int64{}}
	for tp, end := range p.topic.ends {
		r.From[tp.Partition], r.Until[tp.Partition] = min(p.topic.from[tp], end), end
	}
	// A table's row can be replaced or deleted at any later time.
	if s := p.settings; !s.To.IsZero() && p.q.Skew != "" && s.Skew != question.NoLimit && p.declared.Key == nil && !p.env.Follow {
		r.StopAfter = s.To.Add(s.Skew)
	}
	return r
}

// checkOffsets refuses a range that is known to be too long before it is read.
func (p *Plan) checkOffsets() error {
	if p.topic == nil || p.chain.Table == nil && p.chain.Order == nil && p.settings.Limit != question.NoLimit || !p.topicRange().StopAfter.IsZero() {
		return nil
	}
	var offsets int64
	for tp, end := range p.topic.ends {
		offsets += max(0, end-p.topic.from[tp])
	}
	return p.checkRead(offsets)
}

func (p *Plan) checkRead(offsets int64) error {
	if most := p.env.MaxOffsets; most > 0 && offsets > most {
		return question.Errorf(OverLimit, "the query reads more than the limit of %d offsets; shorten the range with from, query a pipeline's sink, or use millrace query", most)
	}
	return nil
}

// bothEnds divides about size offsets at each end of a range among the partitions. The head ends at headEnds,
// and the tail begins at tailStarts.
func (t *topicInput) bothEnds(from logrange.Offsets, size int64) (headEnds, tailStarts logrange.Offsets) {
	var filled int64
	for tp, end := range t.ends {
		if from[tp] < end {
			filled++
		}
	}
	headEnds, tailStarts, size = logrange.Offsets{}, logrange.Offsets{}, max(size/max(filled, 1), 4)
	for tp, end := range t.ends {
		headEnds[tp] = min(from[tp]+size, end)
		tailStarts[tp] = max(end-size, headEnds[tp])
	}
	return headEnds, tailStarts
}

// sample returns records from both ends of a range, and whether it has no others. Offsets can lack a value, so it
// looks further until it has one.
func (t *topicInput) sample(ctx context.Context, from logrange.Offsets, size int64) ([]infer.Record, bool, error) {
	for ; ; size *= 8 {
		headEnds, tailStarts := t.bothEnds(from, size)
		head, wholeHead, err := infer.ReadRecords(ctx, t.client, from, headEnds)
		if err != nil {
			return nil, false, err
		}
		tail, wholeTail, err := infer.ReadRecords(ctx, t.client, tailStarts, t.ends)
		records, met := append(head, tail...), maps.Equal(headEnds, tailStarts)
		// Partitions arrive in any order, and that of the columns should not depend on it.
		slices.SortStableFunc(records, func(a, b infer.Record) int { return cmp.Compare(a.Partition, b.Partition) })
		if err != nil || met || hasValue(records) {
			return records, met && wholeHead && wholeTail, err
		}
	}
}

func hasValue(records []infer.Record) bool {
	return slices.ContainsFunc(records, func(r infer.Record) bool { return r.Value != nil })
}

// timeWatch observes the times of rows, in microseconds.
type timeWatch struct {
	recordTime string // the column with the record's time, or ""

	mu          sync.Mutex
	first, last int64
	lead, lag   int64 // the most that a row is ahead of its record, and behind it
}

func newTimeWatch() *timeWatch { return &timeWatch{first: columnar.MaxTime, last: columnar.MinTime} }

func (w *timeWatch) observe(b *columnar.Batch) {
	written := b.EventTime
	if i := b.Schema.Index(w.recordTime); i >= 0 {
		written = columnar.Int64s(b.Cols[i])
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for row := range b.Selected() {
		if t := b.EventTime[row]; t != columnar.MinTime {
			w.first, w.last, w.lead = min(w.first, t), max(w.last, t), max(w.lead, t-written[row])
			w.lag = max(w.lag, written[row]-t)
		}
	}
}

// maxRereadRows is the size up to which a file is read again for its span of time.
const maxRereadRows = 200_000

// observeSource adds times that the query has not looked at: those at both ends of a topic, or those of a
// small file. It serves only notes, so it ignores errors.
func (p *Plan) observeSource(ctx context.Context, read int64) {
	observe := func(t *topicInput) {
		probe := *p
		probe.topic, probe.env.Progress, probe.env.Note = t, nil, nil
		probe.q = Query{Source: p.q.Source, Time: p.q.Time, Zone: p.q.Zone, Skew: p.q.Skew, From: "0", Where: "false", Select: []string{"1"}, SkipErrors: true}
		probe.settings.To = time.Time{}
		if probe.build() == nil {
			_ = (&run{Plan: &probe, out: NewWriter(io.Discard, "json", false, nil)}).run(ctx)
			w, seen := p.times, probe.times
			w.first, w.last, w.lead = min(w.first, seen.first), max(w.last, seen.last), max(w.lead, seen.lead)
			w.lag = max(w.lag, seen.lag)
		}
	}
	if p.topic != nil {
		head, tail := *p.topic, *p.topic
		head.from = head.starts
		head.ends, tail.from = head.bothEnds(head.starts, infer.QueryRecords)
		observe(&head)
		observe(&tail)
	} else if p.source != nil && p.pipe == "" && p.q.From+p.q.To == "" && read <= maxRereadRows {
		observe(nil)
	}
}

// noteTimes explains an empty answer, and warns if seeking may have skipped rows.
func (r *run) noteTimes(ctx context.Context) {
	w := r.times
	seeks := r.topic != nil && !maps.Equal(r.topic.from, r.topic.starts)
	empty := r.summary.Rows == 0 || r.summary.Read == 0
	if empty {
		r.observeSource(ctx, r.summary.Read)
	}
	if empty && w.first <= w.last {
		r.note(fmt.Sprintf("no rows match; the times seen in %s run from %s to %s", r.q.Source, question.TimeText(time.UnixMicro(w.first)), question.TimeText(time.UnixMicro(w.last))))
	}
	skew := r.settings.Skew.Microseconds()
	if seeks && w.lead > skew || r.topic != nil && !r.topicRange().StopAfter.IsZero() && w.lag > skew {
		r.note(fmt.Sprintf("rows can be missing: the query seeks by the times of records, and those of some rows differ from them by more than %s; add %s to read everything",
			spec.DurationText(r.settings.Skew), r.spell("skew", "unlimited")))
	}
}
