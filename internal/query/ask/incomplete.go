package ask

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
)

// noteSinkLosses names the results in the query's range that lack rows.
func (p *Plan) noteSinkLosses() {
	sink, from := p.sink(), p.settings.From
	ownTime := p.q.Time == "" || strings.TrimSpace(p.q.Time) == sink.Time
	// A late row belongs to windows that had closed when it came.
	if last := p.topic.outputs.LastLate(sink.Name); !last.IsZero() && !(sink.Windows != "" && ownTime && from.After(last)) {
		p.notef(incomplete+"%s lacks rows that were late; to count them, raise out_of_order and rewind pipeline %s", sink.Name, p.topic.outputs.Pipeline)
	}
	for _, l := range sink.Losses {
		what, counts := l.Operator, "counts"
		if len(l.Columns) > 0 {
			what = strings.Join(l.Columns, ", ") + " of " + what
		}
		if len(l.Columns) > 1 {
			counts = "count"
		}
		kept := ""
		if l.Ends && sink.Windows != "" && l.Columns == nil {
			kept = "; final windows that the sink already had keep their values"
		}
		switch {
		case l.Since != nil && l.Ends && ownTime && !from.IsZero() && from.UnixMicro() >= *l.Since:
		case l.OnlyColumns && !slices.ContainsFunc(l.Columns, p.names) && !slices.Contains(l.Columns, sink.Time):
		case l.Unread:
			p.notef(incomplete+"%s", l.UnreadText())
		case l.Topics != "":
			p.notef(incomplete+"%s lacks %s, because %s%s", what, l.TopicsText(), l.Cause, kept)
		case l.Since == nil:
			p.notef(incomplete+"%s %s only a part of the rows, because %s", what, counts, l.Cause)
		default:
			p.notef(incomplete+"%s %s only rows since %s, because %s%s", what, counts, question.TimeText(time.UnixMicro(*l.Since)), l.Cause, kept)
		}
	}
}

// noteOpenTransactions names a transaction that hides the rows of others. A sink nearly always has a short one.
func (p *Plan) noteOpenTransactions(ctx context.Context) error {
	open, err := logrange.OpenTransactions(ctx, p.topic.client, p.topic.ends, p.sink() != nil)
	if text := logrange.BlockedText(open); text != "" {
		p.notef(incomplete+"%s", text)
	}
	return err
}

// noteGuessedTime names the time of a sink's rows, if the answer depends on it and the pipeline does not show it.
func (p *Plan) noteGuessedTime() {
	sink := p.sink()
	if !p.chain.Timed || p.q.Time != "" || !sink.Guessed && sink.Time != "" {
		return
	}
	p.notef("no column of %s is known to hold the event time, so the time is %s; choose another with %s",
		p.q.Source, cmp.Or(sink.Time, "that of writing"), p.spell("time", "COLUMN"))
}

// findTrimmed sets t.trimmed. It needs the starts and the seek as the log has given them.
func (p *Plan) findTrimmed(described *client.Topic) {
	t := p.topic
	t.trimmed = map[int32]bool{}
	for tp, start := range t.starts {
		needed := t.rewritten[tp.Partition] // the records before it are outdated, or were written again
		for _, m := range t.replacedBefore() {
			needed = max(needed, m.Offset(described, t.restored, tp.Partition))
		}
		// A record from before the range shows that all deleted ones are older still.
		if start > needed && (t.from[tp] <= start || start == t.ends[tp]) {
			t.trimmed[t.number(tp)] = start < t.ends[tp]
		}
	}
	// Retention goes by time, so an empty partition has lost no later records than the others.
	for tp, start := range t.starts {
		if start > 0 && start < t.ends[tp] && !t.byRecordKey && !p.settings.From.IsZero() {
			maps.DeleteFunc(t.trimmed, func(_ int32, hasRecords bool) bool { return !hasRecords })
		}
	}
}

// replacedBefore returns the marks of a sink before which no record matters.
func (t *topicInput) replacedBefore() (marks []*outputs.Mark) {
	if t.sink == nil {
		return nil
	}
	for _, m := range t.sink.Rewinds {
		if m.From == nil && !m.Inexact {
			marks = append(marks, &m)
		}
	}
	since, _ := t.sink.Fitting()
	return slices.DeleteFunc(append(marks, since, t.sink.Refreshed), func(m *outputs.Mark) bool { return m == nil })
}

// trimmedNote returns the note on records that the topic has deleted, if they can have been in the query's range.
func (r *run) trimmedNote() string {
	t := r.topic
	if t == nil || len(t.trimmed) == 0 || r.hasNewest() {
		return ""
	}
	var first int64 // the latest time of a partition's first record
	known := r.isInOrderOfTime()
	for partition := range t.trimmed {
		at, seen := r.times.firstOf(partition)
		first, known = max(first, at), known && seen
	}
	if from := r.settings.From; known && !from.IsZero() && from.UnixMicro() > first {
		return ""
	}
	note := fmt.Sprintf(incomplete+"topic %s has deleted its oldest records", t.name)
	switch {
	case t.sink != nil && t.sink.Table && t.sink.Windows != "open":
		return note + ", and with them the rows that have not changed since; give it cleanup.policy=compact, and start the pipeline again"
	case known && r.chain.Time != "":
		return note + ", so rows up to " + question.TimeText(time.UnixMicro(first)) + " can be missing"
	}
	return note + ", so rows can be missing"
}

// isInOrderOfTime reports whether the topic's records roughly follow their times. Tables without windows change in any order.
func (r *run) isInOrderOfTime() bool {
	return r.declared.Key == nil || r.sink() != nil && r.sink().Windows != "" && r.canSeek()
}

// hasNewest reports whether the query has asked for some of the newest rows, and has got them all.
func (r *run) hasNewest() bool {
	if len(r.q.Order) == 0 || r.summary.Rows < r.settings.Limit || r.sink() == nil || r.declared.Key != nil && !r.canSeek() {
		return false
	}
	column, descends := strings.CutSuffix(r.q.Order[0], " desc")
	return descends && slices.Contains([]string{r.sink().Time, question.WindowStart}, column)
}
