package ask

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// guessTopic finds out whether a topic is a table, and what its columns are.
func (p *Plan) guessTopic(ctx context.Context, topics []*client.Topic) error {
	t := p.topic
	compacted, err := p.isCompacted(ctx, topics)
	policyHidden := errors.Is(err, client.ErrNotAuthorized)
	if err != nil && !policyHidden {
		return err
	}
	t.byRecordKey = compacted
	if compacted && !p.q.Records {
		if err := p.declareCopy(ctx); err != nil {
			return err
		}
	}
	if compacted {
		t.from = t.starts
	}
	s, err := p.sampleTopic(ctx)
	if err != nil {
		return p.blameOptions(err)
	}
	err = p.guess(ctx, s)
	if fault, ok := errors.AsType[*Error](err); ok && t.empty && p.sql == nil && fault.Rule == "unknown-column" {
		p.notef("%s has no values, so its columns are unknown", t.name)
		p.q, t.from = Query{Source: p.q.Source, Zone: p.q.Zone, Select: []string{"record_time"}}, t.ends
		err = p.build()
	}
	switch {
	case err != nil:
	case p.q.Records && p.source.Format == "debezium":
		return question.Invalid("records", "Debezium's changes are always read as their table; millrace consume shows the records")
	case policyHidden && t.allKeyed && !p.q.Records && p.source.Key == nil && p.settings.Limit > 0:
		return question.Errorf(question.Forbidden, "the records of %s have keys, and this user may not see whether the topic is compacted, so that only the last of each key counts; "+
			"add %s to count every record, or ask an administrator for: millrace acl create --allow User:NAME --operation describe_configs --topic %[1]s", t.name, p.spell("records", ""))
	case p.sql != nil:
		if compacted && p.source.Key == nil && !p.mentions("record_key") && p.sql.star {
			p.notef("%s is compacted; select record_key to see its keys", t.name)
		}
	case compacted && p.source.Key == nil && !p.q.Groups() && p.q.Select == nil:
		p.notef("%s is compacted; %s shows its keys", t.name, p.spell("select", "record_key,*"))
	}
	return err
}

func (p *Plan) sampleTopic(ctx context.Context) (*infer.Source, error) {
	t, size := p.topic, int64(infer.QueryRecords)
	if p.env.Thorough {
		size = infer.SampleRecords / 4
	}
	records, whole, err := t.sample(ctx, t.from, size)
	if err == nil && !hasValue(records) && !maps.Equal(t.from, t.starts) {
		records, whole, err = t.sample(ctx, t.starts, size)
	}
	if err != nil {
		return nil, err
	}
	t.allKeyed = len(records) > 0 && !slices.ContainsFunc(records, func(r infer.Record) bool { return r.Key == nil })
	hints := p.hints()
	hints.Numbers = t.numerics
	s, err := infer.TopicForQuery(ctx, p.env.Registry, t.name, records, hints, whole && maps.Equal(t.from, t.starts), t.byRecordKey)
	switch {
	case codec.Halts(err):
		return nil, err
	case err != nil:
		return nil, question.Errorf(question.BadRow, "%v", err)
	case s.Format != "":
	case len(p.settings.Types) > 0:
		s.Format = "json"
		for _, name := range t.numerics {
			s.Columns = append(s.Columns, &infer.Column{Path: []string{name}, Type: columnar.Type{Kind: columnar.Decimal, Nullable: true}})
		}
	case p.env.Follow:
		if err := p.awaitRecords(ctx); err != nil {
			return nil, err
		}
		return p.sampleTopic(ctx)
	default:
		s.Format, t.empty = "lines", true
	}
	return s, nil
}

// surveyTopic surveys the query's range, or about so many records at its two ends.
func (p *Plan) surveyTopic(ctx context.Context, records int64) (_ *infer.Survey, err error) {
	t := *p.topic
	if p.source.Key != nil { // a table is read whole
		t.from = t.starts
	}
	if p.env.Follow {
		if _, t.ends, err = t.presentBounds(ctx); err != nil {
			return nil, err
		}
	}
	var size int64
	for tp, end := range t.ends {
		size += max(end-t.from[tp], 0)
	}
	headEnds, tailStarts := t.ends, t.ends
	if size > records {
		headEnds, tailStarts = t.bothEnds(t.from, records/2)
	}
	reader := logrange.Reader{Client: t.client, Options: client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: time.Millisecond}}
	return p.source.SurveyRecords(func(add func([]byte)) (whole bool, err error) {
		visit := func(_ client.TopicPartition, r *client.Records) error {
			add(r.Value)
			return nil
		}
		if err := reader.Read(ctx, t.from, headEnds, visit); err != nil {
			return false, err
		}
		return size <= records, reader.Read(ctx, tailStarts, t.ends, visit)
	})
}

// awaitRecords returns once the topic has grown.
func (p *Plan) awaitRecords(ctx context.Context) (err error) {
	t := p.topic
	if p.env.Note != nil {
		p.env.Note("waiting for the first record of " + t.name + ", to guess its columns")
	}
	for known := t.ends; err == nil && maps.Equal(known, t.ends); {
		if err = wait.For(ctx, 250*time.Millisecond); err == nil {
			t.starts, t.ends, err = t.presentBounds(ctx)
		}
	}
	t.from = t.starts
	return err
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
	headEnds = logrange.Offsets{}
	tailStarts = logrange.Offsets{}
	size = max(size/max(filled, 1), 4)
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
		slices.SortStableFunc(records, func(a, b infer.Record) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		if err != nil || met || hasValue(records) {
			return records, met && wholeHead && wholeTail, err
		}
	}
}

func hasValue(records []infer.Record) bool {
	return slices.ContainsFunc(records, func(r infer.Record) bool { return r.Value != nil })
}
