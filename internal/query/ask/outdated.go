package ask

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// outdated is the records before an outputs.Mark that have at least a time, or none.
type outdated struct {
	before []int64 // by partition
	column string  // "" for the record's timestamp
	from   int64
	since  []int64 // by partition, the first of them; nil for the topic's beginning
}

// skipOutdated leaves out the records of a sink's topic that its marks have outdated.
func (p *Plan) skipOutdated(described *client.Topic) {
	t := p.topic
	schema := t.sink.Schema()
	for _, m := range t.sink.Rewinds {
		if i := schema.Index(m.Column); m.Column != "" && (i < 0 || schema.Columns[i].Type.Kind != columnar.Timestamp) { // an edit has removed it
			m.From, m.Inexact = nil, true
		}
		switch {
		case !t.leaveOut(&m, described):
		case m.Inexact:
			p.notef("%s", p.rewindWarning())
		default:
			p.notef("the results that a rewind writes again count only once: their earlier records are left out")
		}
	}
	p.skipOtherShapes(described)
}

// skipOtherShapes leaves out the records that have other keys or windows than the sink has now.
func (p *Plan) skipOtherShapes(described *client.Topic) {
	t, which := p.topic, ""
	m, others := t.sink.Fitting()
	if m != nil && t.leaveOut(&outputs.Mark{TopicID: m.TopicID, Offsets: m.Offsets}, described) {
		which = "records from before the sink's keys or windows changed"
	}
	for _, other := range others {
		if before, applies := t.offsets(&other.Until, described); applies {
			since, _ := t.offsets(cmp.Or(other.Since, &outputs.Mark{}), described)
			t.outdated = append(t.outdated, outdated{before: before, from: columnar.MinTime, since: since})
			which = "records from while the sink's keys or windows were changed"
		}
	}
	if which != "" && !t.sink.Corrected {
		pipeline, _, _ := strings.Cut(p.q.Source, ":")
		p.notef("%s are left out; %s", which, t.sink.ReshapeAdvice(pipeline))
	}
}

// rewindWarning returns a note, by whose first words a dashboard knows that it must show it.
func (p *Plan) rewindWarning() string {
	return "figures can be wrong: the records do not show exactly which results a rewind has written again, so some can be missing or count twice; " +
		"if the input is still whole, use " + p.rewindAll()
}

func (p *Plan) rewindAll() string {
	pipeline, _, _ := strings.Cut(p.q.Source, ":")
	return shell.Rewind(pipeline, "earliest")
}

// watchMarks warns a query that follows a sink once records that it has read may be outdated.
func (r *run) watchMarks(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	if was := r.sink(); was != nil {
		pipeline, _, _ := strings.Cut(r.q.Source, ":")
		changed := func(now outputs.Sink) bool {
			return now.Topic == was.Topic && !reflect.DeepEqual([]any{now.Since, now.Rewinds, now.Versions}, []any{was.Since, was.Rewinds, was.Versions})
		}
		outdates := func(now *outputs.Outputs) bool { // a key's next record replaces it anyway
			return was.Key == nil && now.LastOutdated(was.Topic) > r.topic.outputs.LastOutdated(was.Topic)
		}
		watching.Go(func() {
			for wait.For(ctx, partitionCheck) == nil {
				if all, err := outputs.Read(ctx, r.env.Cluster, pipeline); err == nil && (slices.ContainsFunc(all.Sinks, changed) || outdates(all)) {
					r.note("figures can be wrong from here on: the pipeline was rewound or edited, or its input has grown, so its results can count twice; start the query again")
					return
				}
			}
		})
	}
	return func() { cancel(); watching.Wait() }
}

// offsets returns a mark by partition, and reports whether the query would read any record before it.
func (t *topicInput) offsets(m *outputs.Mark, described *client.Topic) (before []int64, applies bool) {
	before = make([]int64, max(len(described.Partitions), len(t.ends)))
	for tp, end := range t.ends {
		before[tp.Partition] = min(m.Offset(described, t.restored, tp.Partition), end)
		applies = applies || t.from[tp] < before[tp.Partition]
	}
	return before, applies
}

// leaveOut applies a mark, and reports whether the query would have read any record before it.
func (t *topicInput) leaveOut(m *outputs.Mark, described *client.Topic) bool {
	before, applies := t.offsets(m, described)
	if m.From == nil {
		for tp := range t.ends {
			t.starts[tp], t.from[tp] = max(t.starts[tp], before[tp.Partition]), max(t.from[tp], before[tp.Partition])
		}
	} else if applies {
		since, _ := t.offsets(&outputs.Mark{TopicID: m.TopicID, Offsets: m.Starts}, described)
		t.outdated = append(t.outdated, outdated{before: before, column: m.Column, from: *m.From, since: since})
	}
	return applies
}

// sieve returns what leaves out the outdated records of a sink. part adds a part of the records to the source, and
// returns its column.
func (p *Plan) sieve(part func(string) string) *question.Sieve {
	t, undated := p.topic, new(atomic.Bool)
	columns := []string{part("partition"), part("offset")}
	for _, o := range t.outdated {
		if o.column == "" {
			o.column = part("time")
		}
		columns = append(columns, o.column)
	}
	var provisionals *dropping
	if t.dropped != nil {
		provisionals = newDropping(t.dropped, part("headers."+connector.ProvisionalHeader))
		columns = append(columns, provisionals.tags)
	}
	p.dropping, p.undated = provisionals, undated
	keep := func(b *columnar.Batch, sel []int32) []int32 {
		partitions, offsets := columnar.Int64s(b.Cols[b.Schema.Index(columns[0])]), columnar.Int64s(b.Cols[b.Schema.Index(columns[1])])
		sel = slices.AppendSeq(sel, b.Selected())
		for i, o := range t.outdated {
			column := b.Cols[b.Schema.Index(columns[2+i])]
			times := columnar.Int64s(column)
			sel = slices.DeleteFunc(sel, func(row int32) bool {
				before := partitions[row] < int64(len(o.before)) && offsets[row] < o.before[partitions[row]]
				before = before && (o.since == nil || offsets[row] >= o.since[partitions[row]])
				if before && column.IsNull(int(row)) {
					undated.Store(true)
					return true
				}
				return before && times[row] >= o.from
			})
		}
		if provisionals != nil { // last, or a copy from before a rewind would count in place of the outdated one
			sel = provisionals.keep(b, sel, partitions, offsets)
		}
		return sel
	}
	return &question.Sieve{Select: keep, Columns: slices.Compact(slices.Sorted(slices.Values(columns)))}
}
