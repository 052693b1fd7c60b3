package ask

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/query/versioned"
	"github.com/millrace/millrace/internal/wait"
)

// topicInput is what a plan knows of its topic.
type topicInput struct {
	name         string
	client       *client.Client
	starts, ends logrange.Offsets     // of the whole topic, when the query began
	from         logrange.Offsets     // where the query begins
	byRecordKey  bool                 // it is a table by the keys of its records
	sink         *outputs.Sink        // nil unless the source is PIPELINE:NAME
	outdated     []outdated           // of a sink: the records that a time tells from their neighbours
	outputs      *outputs.Outputs     // that has sink
	versions     []versioned.Version  // of a sink: the earlier ones in the range
	dropped      map[uint64][]dropped // of a sink: its outdated provisional rows, by hash
	untagged     bool                 // the range may have provisional records without a header
	trimmed      map[int32]bool       // the partitions whose deleted records may be in the range, and whether they have any left
	rewritten    map[int32]int64      // of a copied table: where its last snapshot begins, and so starts
	numerics     []string             // of a copied table: see outputs.CopyState.Numerics
	restored     map[int32]int64      // of a sink: see restoredtopic.Ends
	allKeyed     bool                 // every sampled record has a key, as a compacted topic demands
	empty        bool                 // it has nothing to guess columns from
	commit       *commit              // of a sink, unless the query follows
	holding
}

// Topic plans a query of a topic, of PIPELINE:NAME, or a SELECT of those. It reads no file and no environment variable,
// whatever q holds.
func Topic(ctx context.Context, q Query, env Env) (*Plan, error) {
	if q.SQL != "" {
		return Select(ctx, q, nil, env)
	}
	p, err := newPlan(q, env)
	if err != nil {
		return nil, err
	}
	if err := p.findTopic(ctx); err != nil {
		return nil, err
	}
	shareCommits(p)
	return p, p.openWatched(ctx)
}

// findTopic sets p.topic.
func (p *Plan) findTopic(ctx context.Context) error {
	p.topic = &topicInput{name: p.q.Source, client: client.New(p.env.Cluster, client.Options{Logger: p.env.Logger})}
	switch pipeline, name, isSink := strings.Cut(p.q.Source, ":"); {
	case p.topic.selection().IsSeveral() && p.topic.selection().Check() == nil:
	case !topicname.Valid(pipeline) || isSink && !topicname.Valid(name):
		return question.Invalid("source", "%q is neither a topic nor PIPELINE:NAME", p.q.Source)
	case isSink:
		return p.findSink(ctx, pipeline, name)
	}
	return nil
}

// openWatched is openTopic, but does not wait for a partition that is unavailable.
func (p *Plan) openWatched(ctx context.Context) error {
	ctx, stop := p.watchPartitions(ctx)
	defer stop()
	if err := p.openTopic(ctx); err != nil {
		return p.classify(cmp.Or(context.Cause(ctx), err))
	}
	return nil
}

// sink returns nil unless the source is PIPELINE:NAME.
func (p *Plan) sink() *outputs.Sink {
	if p.topic == nil {
		return nil
	}
	return p.topic.sink
}

// findSink takes the source from what a pipeline has recorded of its sinks.
func (p *Plan) findSink(ctx context.Context, pipeline, name string) (err error) {
	all, err := p.outputsOf(ctx, pipeline)
	if err != nil {
		return p.classify(err)
	}
	sink, err := all.Sink(name)
	if err != nil {
		return p.unknownSink(ctx, all, name, err)
	}
	p.topic.name = sink.Topic
	p.topic.sink, p.topic.outputs = new(*sink), all
	p.planHolding(sink)
	p.topic.byRecordKey = sink.Table
	p.source = infer.Declared(sink.Topic, sink.Format, sink.Options, sink.Schema())
	if sink.Time != "" {
		p.source.SetTime(sink.Time, "")
	}
	if !sink.Table && len(sink.Key) > 0 {
		p.source.Key = sink.Key
	}
	if sink.Windows == "closed" && !sink.Bounded {
		p.notef("%s gets each window only when it closes", p.q.Source)
	}
	return p.setZone(cmp.Or(p.q.Zone, all.Zone))
}

func (p *Plan) openTopic(ctx context.Context) (err error) {
	t := p.topic
	if t.holds && !held.CanRead(ctx, t.client.Cluster(), t.name) {
		t.readFromLog() // which reports the missing right
	}
	topics, err := t.describe(ctx)
	if err != nil {
		return err
	}
	described := topics[0] // only a sink needs it, and has no other
	if err := p.findBounds(ctx, logrange.PartitionsOf(topics)); err != nil {
		return err
	}
	if err := p.noteOpenTransactions(ctx); err != nil {
		return err
	}
	t.from = t.starts
	if err := p.seek(ctx); err != nil {
		return err
	}
	if t.sink != nil {
		t.described = described
		if t.restored, err = restoredtopic.Ends(ctx, t.client, described); err != nil {
			return err
		}
		return p.openSink(ctx, described)
	}
	if err := p.guessTopic(ctx, topics); err != nil {
		return err
	}
	if err := p.settleRange(ctx, described); err != nil {
		return err
	}
	if len(t.trimmed) == 0 {
		return nil
	}
	return p.build()
}

// openSink finds out which records of a sink's topic count, and how to decode them.
func (p *Plan) openSink(ctx context.Context, described *client.Topic) error {
	t := p.topic
	if err := p.build(); err != nil && !p.buildWithoutKey() {
		return err
	}
	p.noteGuessedTime()
	p.noteSinkLosses()
	if err := p.settleRange(ctx, described); err != nil {
		return err
	}
	p.skipOutdated(described)
	t.findVersions(described)
	if err := p.findDropped(ctx, described); err != nil {
		return err
	}
	if t.dropped != nil { // they are matched by counting, which includes the records that were replaced
		t.readFromLog()
	}
	if len(t.trimmed)+len(t.outdated)+len(t.versions)+len(t.dropped) == 0 {
		return nil
	}
	return p.build()
}

// buildWithoutKey plans a query that only a stream can answer, such as one with last, and reports whether that works.
// Windows can do without their key if their outdated records are named.
func (p *Plan) buildWithoutKey() bool {
	sink := p.sink()
	if !sink.Tagged || sink.Key == nil {
		return false
	}
	sink.Key, p.source.Key = nil, nil
	return p.build() == nil
}

// recordPart adds a part of the records to s, and returns its column.
func (p *Plan) recordPart(s *infer.Source, in *question.Input, name string) string {
	part, member, _ := strings.Cut(name, ".")
	column := s.FreeName(question.RecordPrefix + part)
	if member != "" {
		name = fmt.Sprintf("%s[%q]", part, member)
	}
	if o := (connectors.Option{Name: column, Value: name}); !slices.Contains(s.Record, o) {
		s.Record = append(s.Record, o)
		if !p.mentions(column) {
			in.Hidden = append(in.Hidden, column)
		}
	}
	return column
}

// declareTopic adds the parts of records that the query needs to s, and the key if it is a table.
func (p *Plan) declareTopic(s *infer.Source, in *question.Input) {
	t := p.topic
	part := func(name string) string { return p.recordPart(s, in, name) }
	for _, c := range question.RecordColumns {
		if p.mentions(s.FreeName(c.Name)) {
			part(strings.TrimPrefix(c.Name, question.RecordPrefix))
		}
	}
	if in.Time == "" {
		in.Time = part("time")
	}
	switch {
	case p.q.Records && s.Format != "debezium":
		s.Key, s.Columns = nil, slices.DeleteFunc(s.Columns, func(c *infer.Column) bool { return c.KeyOnly })
	case s.Key == nil && t.byRecordKey:
		s.Key = []string{part("key_bytes")}
	}
	if t.outdated != nil || t.dropped != nil {
		in.Sieve = p.sieve(part)
		if !t.byRecordKey {
			in.Sieve.Key = s.Key
		}
	}
	if t.sink != nil && s.Key != nil {
		in.Order = t.sink.Key
		if slices.Contains(t.sink.Key, t.sink.Time) {
			in.Order = append([]string{t.sink.Time}, t.sink.Key...)
		}
	}
	if p.promisesSkew() {
		p.times.recordTime = part("time")
		in.Watched = []string{p.times.recordTime}
	}
	if len(t.trimmed) > 0 && p.q.From != "" {
		p.times.partition, p.times.offset = part("partition"), part("offset")
		in.Watched = append(in.Watched, p.times.partition, p.times.offset)
	}
	if slices.ContainsFunc(s.Record, func(o connectors.Option) bool { return !held.HasPart(o.Value) }) {
		t.readFromLog()
	}
}

// classify returns a failure of the log or the registry as an *Error. Other errors stay as they are.
func (p *Plan) classify(err error) error {
	err = diagnosis.WithEncodingAdvice(err, p.nameEncoding)
	_, trimmed := errors.AsType[*client.OffsetOutOfRangeError](err)
	_, setup := errors.AsType[*codec.SetupError](err)
	switch {
	case p.selection != nil && err != nil:
		return p.selection.classify(err)
	case p.topic == nil:
	case errors.Is(err, client.ErrNotAuthorized):
		return question.Errorf(question.Forbidden, "not allowed to read the topic %s; an administrator can grant that with: millrace acl create --allow User:NAME --operation read --topic %[1]s", p.topic.name)
	case errors.Is(err, client.ErrUnknownTopic) && p.sink() != nil:
		return question.Errorf(question.NotFound, "the topic %s of %s does not exist; start the pipeline again to create it", p.topic.name, p.q.Source)
	case errors.Is(err, client.ErrUnknownTopic):
		return question.Errorf(question.NotFound, "the topic %s does not exist; see millrace topic list, or write PIPELINE:NAME for a pipeline's sink", p.topic.name)
	case errors.Is(err, client.ErrUnreadable):
		return question.Errorf(question.Unavailable, "the topic %s is unavailable: %v; see millrace cluster info", p.topic.name, client.ErrUnreadable)
	case trimmed, errors.Is(err, client.ErrTopicRecreated), errors.Is(err, client.ErrRetriable), errors.Is(err, codec.ErrTransient):
		return question.Errorf(question.Unavailable, "%v; ask again", err)
	case setup:
		return question.Errorf(question.BadRow, "%v", err)
	}
	return err
}

// partitionCheck is how often a query asks whether its topic can be read, and how long it waits for the answer.
const partitionCheck = 3 * time.Second

// watchPartitions returns a context that ends once a partition has been unavailable for longer than an election
// takes. The log's client would wait for it forever, which suits only a query that follows.
func (p *Plan) watchPartitions(ctx context.Context) (_ context.Context, stop func()) {
	if p.topic == nil || p.env.Follow {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	t := p.topic
	watching.Go(func() {
		for failures := 0; wait.For(ctx, partitionCheck) == nil; {
			if err := t.checkLeaders(ctx); err == nil {
				failures = 0
			} else if failures++; failures == 3 {
				cancel(question.Errorf(question.Unavailable, "%v; see millrace cluster info", err))
			}
		}
	})
	return ctx, func() { cancel(nil); watching.Wait() }
}

func (t *topicInput) checkLeaders(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, partitionCheck)
	defer cancel()
	topics, err := t.describe(ctx)
	if err != nil {
		return fmt.Errorf("the topic %s is unavailable: %w", t.name, err)
	}
	for _, described := range topics {
		if i := slices.IndexFunc(described.Partitions, func(p client.Partition) bool { return p.Leader < 0 }); i >= 0 {
			return fmt.Errorf("the partition %s/%d has no leader", described.Name, i)
		}
	}
	return nil
}
