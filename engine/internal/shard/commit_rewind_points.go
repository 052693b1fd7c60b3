package shard

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// A rewind point records matching positions of a pipeline's inputs, operators and outputs, so that a rewind with
// --downstream can return the pipeline and its readers to it.

const (
	// pointEpochs is the distance between the rewind points of a busy pipeline. All shards choose the same epochs.
	pointEpochs = 8
	// pointPause is the age at which a point is recorded whatever its epoch, so that a pipeline that rarely commits has
	// points too.
	pointPause = time.Second
	// maxPointPartitions bounds the sink partitions in a point, which must fit into one record. Only sinks whose rows
	// choose their topics are likely to exceed it.
	maxPointPartitions = 2048
)

// rewindPoints records a shard's part of each committed.RewindPoint. The offsets of an epoch's results are known only
// when it commits, so a later epoch records the point. In a distributed layout a row takes one epoch for each exchange,
// so a point is assembled from several epochs; see plan.Lags.
type rewindPoints struct {
	commit.NopParticipant
	*Options
	txn  *commit.Transaction
	last *committed.Epoch

	guest    bool               // the shard belongs to a command, and records no points
	lags     *plan.Lags         // nil if the shard records no points
	ends     map[string][]int64 // see committed.RewindPoint.Outputs
	topicIDs map[string]string  // of the topics in ends that existed at the take-over

	open    []*committed.RewindPoint // incomplete points of the last epochs, to which later epochs add
	ready   *committed.RewindPoint   // complete, but not recorded
	due     bool                     // record ready even if its epoch is no multiple of pointEpochs
	written bool                     // the open epoch records ready
}

// begin resets the points after a take-over. atMs is when the loaded epoch was committed, or 0 if that is unknown.
func (r *rewindPoints) begin(ctx context.Context, atMs int64) error {
	r.lags = nil
	r.open, r.ready = nil, nil
	r.written = false
	if r.guest || r.Plan.Temporary || !r.usesTopics() {
		return nil
	}
	if err := r.findEnds(ctx); err != nil {
		return err
	}
	if r.last.Number.Load() == 0 && !r.last.Layout.Distributed() {
		r.last.Sinks.RecordEarlierOutputs(r.ends)
	}
	if r.last.Layout.Distributed() {
		r.lags = r.Plan.Lags()
		return nil
	}
	r.lags = &plan.Lags{}
	// Only the tasks know whether rows wait in a lookup.
	if r.last.Number.Load() > 0 && atMs > 0 && !slices.ContainsFunc(r.Plan.Stages, isLookup) {
		r.advance(atMs, nil)
		r.due = true
	}
	return nil
}

func isLookup(f *plan.Fragment) bool { return f.Head.Op.Lookup }

func (r *rewindPoints) usesTopics() bool {
	return slices.ContainsFunc(r.Plan.Graph.Nodes, func(n *dsl.Node) bool {
		return n.Kind == dsl.Source && r.Plan.SourceTopics(n) != "" || n.Kind == dsl.Sink && n.Sink.Topic+n.Sink.TopicPrefix != ""
	})
}

// findEnds looks up the end offsets of the sinks' topics. Earlier workers are fenced, so all later records of this
// shard follow those offsets. The topics of removed sinks count too: if such a sink returns, a rewind to a point without
// its topic would outdate all its records.
func (r *rewindPoints) findEnds(ctx context.Context) error {
	r.ends, r.topicIDs = map[string][]int64{}, map[string]string{}
	topics := r.last.Sinks.LeftTopics()
	for _, n := range r.Plan.Graph.Nodes {
		switch {
		case n.Kind != dsl.Sink:
		case n.Sink.Topic != "":
			topics = append(topics, n.Sink.Topic)
		case n.Sink.TopicPrefix != "":
			if err := r.findPrefixEnds(ctx, n); err != nil {
				return err
			}
		}
	}
	for _, topic := range topics {
		end, err := outputs.MarkEnd(ctx, r.Client, topic)
		if err != nil {
			return err
		}
		if end != nil {
			r.ends[topic], r.topicIDs[topic] = end.Offsets, end.TopicID
		}
	}
	return nil
}

// findPrefixEnds is findEnds for a sink whose rows choose their topics.
func (r *rewindPoints) findPrefixEnds(ctx context.Context, sink *dsl.Node) error {
	listed, err := r.Client.ListTopics(ctx)
	if err != nil {
		return err
	}
	var all []client.TopicPartition
	for _, t := range listed {
		if plan.WritesTopic(sink, t.Name) {
			all = append(all, logrange.Partitions(t.Name, len(t.Partitions))...)
			r.ends[t.Name], r.topicIDs[t.Name] = make([]int64, len(t.Partitions)), hex.EncodeToString(t.ID[:])
		}
	}
	ends, err := r.Client.ListOffsets(ctx, client.HighWatermark, all...)
	for tp, end := range ends {
		r.ends[tp.Topic][tp.Partition] = end
	}
	return err
}

func (r *rewindPoints) Record(_ context.Context, e *commit.Epoch) error {
	if r.ends == nil {
		return nil
	}
	e.Outcome.AddProducer(r.txn.Log.ProducerID())
	for _, entry := range e.Acks.Entered {
		if entry.Route != nil {
			e.Outcome.DropPointsAfter(entry.Source, entry.Record.Split, entry.Record.Offset)
			r.open, r.ready = nil, nil
		}
	}
	p := r.ready
	wanted := p != nil && (r.due || p.Epoch%pointEpochs == 0 || time.Since(time.UnixMilli(p.AtMs)) >= pointPause)
	r.written = wanted && e.Outcome.AddRewindPoint(p)
	return nil
}

func (r *rewindPoints) Committed(_ context.Context, e *commit.Epoch) error {
	if r.written {
		r.ready, r.due = nil, false
	}
	if r.lags == nil || r.countEnds() > maxPointPartitions {
		return nil
	}
	r.advanceEnds()
	waits := slices.ContainsFunc(r.Plan.Stages, func(f *plan.Fragment) bool { return isLookup(f) && !e.Acks.Reached[f.Head].Loaded })
	if e.Kind != commit.Tasks || e.Tentative || e.Acks.Holding || waits {
		r.open = nil
		return nil
	}
	r.advance(time.Now().UnixMilli(), e.Acks.Reached)
	return nil
}

// advanceEnds moves the end offsets past the records that the shard has written. It replaces the slices rather than
// changing them, since points share them.
func (r *rewindPoints) advanceEnds() {
	for topic, partitions := range r.txn.Topics() {
		if !slices.ContainsFunc(r.Plan.Graph.Nodes, func(n *dsl.Node) bool { return plan.WritesTopic(n, topic) }) {
			continue
		}
		ends := make([]int64, max(int(partitions), len(r.ends[topic])))
		copy(ends, r.ends[topic])
		for i, was := range ends {
			ends[i] = max(was, r.txn.Log.EndOffset(client.TopicPartition{Topic: topic, Partition: int32(i)}))
		}
		r.ends[topic] = ends
	}
}

func (r *rewindPoints) countEnds() (count int) {
	for _, ends := range r.ends {
		count += len(ends)
	}
	return count
}

// advance begins a point at the last epoch, and adds that epoch to the open points.
func (r *rewindPoints) advance(atMs int64, reached map[*dsl.Node]dataflow.Reached) {
	if !r.last.IsSettled() || r.countEnds() > maxPointPartitions {
		r.open = nil
		return
	}
	now := r.last.NewRewindPoint()
	maps.Copy(now.TopicIDs, r.topicIDs)
	r.open = append(r.open, now)
	for _, p := range r.open {
		p.AtMs = atMs
		r.addParts(p, int(now.Epoch-p.Epoch), reached)
	}
	if first := r.open[0]; int(now.Epoch-first.Epoch) == r.lags.Most {
		r.ready, r.due = first, false
		r.open = r.open[1:]
	}
}

// addParts adds to a point the sources, operators and output topics that run exactly lag epochs behind the first
// sources.
func (r *rewindPoints) addParts(p *committed.RewindPoint, lag int, reached map[*dsl.Node]dataflow.Reached) {
	for _, f := range r.Plan.Sources {
		if r.lags.Heads[f.Head] == lag {
			r.last.AddInputs(p, f.Head)
		}
	}
	for _, f := range r.Plan.Stages {
		n := f.Head
		if n.Op.Timing == nil || r.lags.Heads[n] != lag {
			continue
		}
		at := committed.OperatorPoint{Emitted: columnar.MinTime, Tables: columnar.MaxTime}
		if emitted, known := r.last.Operators.EmittedBy(n); known {
			at.Emitted = emitted
		}
		if tasks, ran := reached[n]; ran {
			at.Tables = tasks.Tables
		}
		p.Operators[r.last.Rewinds.PointName(n)] = at
	}
	for topic, ends := range r.ends {
		switch own, known := r.lagOf(topic); {
		case !known:
			p.Outputs[topic] = nil
		case own == lag:
			p.Outputs[topic] = ends
		}
	}
}

// lagOf returns how many epochs the sinks of a topic run behind the first sources. known is false if their lags
// differ.
func (r *rewindPoints) lagOf(topic string) (lag int, known bool) {
	if r.lags.Most == 0 {
		return 0, true
	}
	for _, n := range r.Plan.Graph.Nodes {
		if !plan.WritesTopic(n, topic) {
			continue
		}
		own, has := r.lags.Sinks[n]
		if !has || known && own != lag {
			return 0, false
		}
		lag, known = own, true
	}
	return lag, true
}
