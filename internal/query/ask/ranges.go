package ask

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/question"
)

// seekTime returns the record time from which rows can be in the range, or zero if any can.
func (p *Plan) seekTime() time.Time {
	switch s := p.settings; {
	case s.From.IsZero():
	case p.promisesSkew():
		return s.From.Add(-s.Skew)
	case p.goesByRecordTime():
		return s.From
	}
	return time.Time{}
}

// promisesSkew reports whether the query itself bounds the difference between a row's time and its record's.
func (p *Plan) promisesSkew() bool { return p.q.Skew != "" && p.settings.Skew != question.NoLimit }

// goesByRecordTime reports whether the time of each row is that of its record. It is false until the plan is built.
func (p *Plan) goesByRecordTime() bool {
	return p.chain != nil && slices.Contains(p.declared.Record, connectors.Option{Name: p.chain.TimeColumn, Value: "time"})
}

// seek makes the query begin at the first record that can be in its range of time.
func (p *Plan) seek(ctx context.Context) (err error) {
	if t, at := p.topic, p.seekTime(); !at.IsZero() {
		// A transaction marker can make this too early, but never too late.
		t.from, err = t.client.ListOffsets(ctx, client.AtTimestamp(at.UnixMilli()), slices.Collect(maps.Keys(t.starts))...)
	}
	return err
}

// settleRange decides where a built query begins, and which partitions may have deleted some of its records.
func (p *Plan) settleRange(ctx context.Context, described *client.Topic) error {
	if !p.promisesSkew() { // or it has sought before it took its sample
		if err := p.seek(ctx); err != nil {
			return err
		}
	}
	p.findTrimmed(described)
	if !p.canSeek() {
		p.topic.from = p.topic.starts
	}
	return nil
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
		number := p.topic.number(tp)
		r.From[number], r.Until[number] = min(p.topic.from[tp], end), end
	}
	// A table's row can be replaced or deleted at any later time.
	if s := p.settings; !s.To.IsZero() && p.promisesSkew() && p.declared.Key == nil && !p.env.Follow {
		r.StopAfter = s.To.Add(s.Skew)
	}
	return r
}

// exactShare is by how much a query must stay below Env.MaxRecords for its percentiles to be exact. They take several
// times as long, and memory for each value, so a chart of a larger topic would exceed the other limits.
const exactShare = 200

// canKeepValues reports whether the query's percentiles are exact.
func (p *Plan) canKeepValues() bool {
	if p.env.MaxRecords == 0 || p.topic == nil {
		return !p.env.Follow
	}
	from := p.topic.from
	if p.declared.Key != nil { // it may be read whole
		from = p.topic.starts
	}
	var offsets int64
	for tp, end := range p.topic.ends {
		offsets += max(end-from[tp], 0)
	}
	return offsets <= p.env.MaxRecords/exactShare
}

// checkRead counts what was read. A range of offsets says nothing: most can be markers, or removed by compaction.
func (p *Plan) checkRead(records int64) error {
	if most := p.env.MaxRecords; most > 0 && records > most {
		return question.Errorf(question.OverLimit, "the query reads more than the limit of %d records; %s", most, p.advice().With("use millrace query"))
	}
	return nil
}
