package ask

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/outputs"
	"github.com/millrace/millrace/internal/question"
	"github.com/millrace/millrace/internal/shell"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// outdated is the records before an outputs.Mark that have at least a time, or none.
type outdated struct {
	before []int64 // by partition
	column string  // "" for the record's timestamp
	from   int64
}

// skipOutdated leaves out the records of a sink's topic that its marks have outdated.
func (p *Plan) skipOutdated(ctx context.Context) error {
	t := p.topic
	if t.sink == nil || t.sink.Since == nil && t.sink.Rewinds == nil {
		return nil
	}
	described, err := t.client.DescribeTopic(ctx, t.name)
	if err != nil {
		return err
	}
	schema := t.sink.Schema()
	for _, m := range t.sink.Rewinds {
		if i := schema.Index(m.Column); m.Column != "" && (i < 0 || schema.Columns[i].Type.Kind != columnar.Timestamp) { // an edit has removed it
			m.From, m.Inexact = nil, true
		}
		switch {
		case !t.leaveOut(&m, described):
		case m.Inexact:
			p.warnOfRewind()
		default:
			p.notef("the results that a rewind writes again count only once: their earlier records are left out")
		}
	}
	if m := t.sink.Since; m != nil && t.leaveOut(&outputs.Mark{TopicID: m.TopicID, Offsets: m.Offsets}, described) {
		p.notef("records from before the sink's keys, windows or format changed are left out; if results are missing, use %s", p.rewindAll())
	}
	if t.outdated == nil {
		return nil
	}
	return p.build()
}

// warnOfRewind adds a note, by whose first words a dashboard knows that it must show it.
func (p *Plan) warnOfRewind() {
	p.notef("figures can be wrong: the records do not show exactly which results a rewind has written again, so some can be missing or count twice; "+
		"if the input is still whole, use %s", p.rewindAll())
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
			return now.Topic == was.Topic && !(reflect.DeepEqual(now.Since, was.Since) && reflect.DeepEqual(now.Rewinds, was.Rewinds))
		}
		watching.Go(func() {
			for wait.For(ctx, partitionCheck) == nil {
				if all, err := outputs.Read(ctx, r.env.Cluster, pipeline); err == nil && slices.ContainsFunc(all.Sinks, changed) {
					r.note("figures can be wrong from here on: the pipeline was rewound or edited, and its results can count twice; start the query again")
					return
				}
			}
		})
	}
	return func() { cancel(); watching.Wait() }
}

// leaveOut applies a mark, and reports whether the query would have read any record before it.
func (t *topicInput) leaveOut(m *outputs.Mark, described *client.Topic) (applies bool) {
	o := outdated{before: make([]int64, len(described.Partitions)), column: m.Column}
	for tp, end := range t.ends {
		at := min(m.Offset(described, tp.Partition), end)
		applies = applies || t.from[tp] < at
		if m.From == nil {
			t.starts[tp], t.from[tp] = max(t.starts[tp], at), max(t.from[tp], at)
		} else if int(tp.Partition) < len(o.before) {
			o.before[tp.Partition] = at
		}
	}
	if applies && m.From != nil {
		o.from = *m.From
		t.outdated = append(t.outdated, o)
	}
	return applies
}

// sieve returns what leaves out t.outdated. part adds a part of the records to the source, and returns its column.
func (t *topicInput) sieve(part func(string) string) *question.Sieve {
	columns := []string{part("partition"), part("offset")}
	for _, o := range t.outdated {
		if o.column == "" {
			o.column = part("time")
		}
		columns = append(columns, o.column)
	}
	keep := func(b *columnar.Batch, sel []int32) []int32 {
		partitions, offsets := columnar.Int64s(b.Cols[b.Schema.Index(columns[0])]), columnar.Int64s(b.Cols[b.Schema.Index(columns[1])])
		sel = slices.AppendSeq(sel, b.Selected())
		for i, o := range t.outdated {
			column := b.Cols[b.Schema.Index(columns[2+i])]
			times := columnar.Int64s(column)
			sel = slices.DeleteFunc(sel, func(row int32) bool {
				return partitions[row] < int64(len(o.before)) && offsets[row] < o.before[partitions[row]] && (times[row] >= o.from || column.IsNull(int(row)))
			})
		}
		return sel
	}
	return &question.Sieve{Select: keep, Columns: slices.Compact(slices.Sorted(slices.Values(columns)))}
}
