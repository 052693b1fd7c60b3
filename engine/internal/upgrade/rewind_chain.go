package upgrade

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"math"
	mathrand "math/rand/v2"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// A chain is a pipeline together with its readers: the downstream pipelines that read its sinks' topics. When a chain is
// rewound, each pipeline goes back to a committed.RewindPoint, or else to its beginning. A point is an earlier commit,
// and has one part for each shard.
//
//  1. The point was committed before the rewind's time, so the present file computes all that was computed since.
//  2. All that the pipeline has written after the point is outdated, and its readers skip that from then on.
//  3. The point of a reader lies before the records that it has yet to skip.

// Link is a pipeline's place in a chain that is rewound.
type Link struct {
	// Readers has the downstream pipelines that read this pipeline's output, by topic.
	Readers map[string][]string
	// Cowriters has the other pipelines that write a topic, by topic.
	Cowriters map[string][]string
	// Inputs are the rewinds of the upstream pipelines.
	Inputs []committed.ChainRewind
	// Outputs are this pipeline's own rewinds, including the present rewind. Planning sets them.
	Outputs []committed.ChainRewind
	// Margin, if not 0, makes a plan ignore the rewind points that can be replaced within so many epochs of the newest.
	Margin uint64

	alone bool // the pipeline needs a point only for the sake of queries; see rewind_sinks_points.go
}

// chainRewind is the part of a rewind's plan that concerns its chain.
type chainRewind struct {
	point   []*committed.RewindPoint // by shard; nil for the beginning
	skipped []committed.ChainRewind  // the upstream rewinds whose records the pipeline skips afterwards
	pending []committed.ChainRewind  // the entries of skipped that this rewind adds
	// ends has the offsets that the point must not lie after.
	ends map[client.TopicPartition]int64
	// latest is the time that the point must not lie after.
	latest int64

	lacksInput bool // some results since the point cannot be written again
}

// choosePoint finds the last usable rewind point before the requested time, and moves r.to back to that point.
func (r *rewind) choosePoint(ctx context.Context) (err error) {
	c := &chainRewind{skipped: r.last.Rewinds.RewoundInputs(), ends: map[client.TopicPartition]int64{}}
	r.chain = c
	for _, in := range r.link.Inputs {
		known := slices.ContainsFunc(c.skipped, func(had committed.ChainRewind) bool { return had.ID == in.ID })
		if !known && slices.Contains(in.Readers, r.plan.Graph.Name) {
			c.pending = append(c.pending, in)
			r.to = min(r.to, in.To)
		}
	}
	c.latest = r.to
	if len(r.formerInputs()) > 0 { // an upstream pipeline may repeat results that came through a former input
		for _, in := range c.pending {
			c.latest = min(c.latest, in.At)
		}
	}
	if c.skipped, err = r.withRecords(ctx, c.skipped); err != nil {
		return err
	}
	c.skipped = append(c.skipped, c.pending...)
	if err := r.findEnds(ctx); err != nil {
		return err
	}
	points := r.last.Rewinds.Points()
	for _, point := range points {
		if slices.ContainsFunc(point, r.isTooLate) {
			break
		}
		lasts := r.link.Margin == 0 || point[0].Outlasts(points[len(points)-1][0].Epoch+r.link.Margin)
		if lasts && !slices.ContainsFunc(point, r.isUnfit) {
			c.point = point
		}
	}
	r.asked, r.to = r.to, columnar.MinTime
	for _, part := range c.point {
		r.to = max(r.to, min(part.AtMs*1000, r.asked))
	}
	return nil
}

// findEnds sets chain.ends. For the first pipeline of a chain, a partition's end is its first record at or after the
// requested time. For the other pipelines it is the first outdated record.
func (r *rewind) findEnds(ctx context.Context) error {
	ends := r.chain.ends
	for _, f := range r.plan.Sources {
		if len(r.link.Inputs) > 0 || r.plan.SourceTopics(f.Head) == "" {
			continue
		}
		read, err := r.replays.of(ctx, f.Head)
		if err != nil {
			return err
		}
		timed, err := r.offsetsAtTime(ctx, read.partitions)
		if err != nil {
			return fmt.Errorf("source %s: %w", f.Head.Name, err)
		}
		maps.Copy(ends, timed)
	}
	for _, in := range r.chain.pending {
		for _, records := range in.Records {
			for i, from := range records.From {
				tp := client.TopicPartition{Topic: in.Topic, Partition: int32(i)}
				if end, has := ends[tp]; from < records.Until[i] && (!has || from < end) {
					ends[tp] = from
				}
			}
		}
	}
	return nil
}

func (r *rewind) isTooLate(part *committed.RewindPoint) bool {
	for topic, inputs := range part.Inputs {
		for _, in := range inputs {
			end, bounded := r.chain.ends[client.TopicPartition{Topic: topic, Partition: int32(in[0])}]
			if bounded && in[1] > end && r.isOfPresentTopic(part, topic) {
				return true
			}
		}
	}
	return part.AtMs*1000 > r.chain.latest && !(r.link.alone && r.dependsOnlyOnOffsets())
}

func (r *rewind) isOfPresentTopic(part *committed.RewindPoint, input string) bool {
	now, read := r.Recorded.Epoch.TopicIDs[input]
	return !read || part.TopicIDs[input] == now
}

// isUnfit reports whether a point cannot show which results the present file would write again.
func (r *rewind) isUnfit(part *committed.RewindPoint) bool {
	var waiting []string
	for _, f := range r.plan.Stages {
		if f.Head.Op.Timing != nil {
			waiting = append(waiting, r.last.Rewinds.PointName(f.Head))
		}
	}
	slices.Sort(waiting)
	for topic := range part.Inputs {
		if !r.isOfPresentTopic(part, topic) {
			return true
		}
	}
	for topic := range r.link.Readers {
		if r.cannotDivide(part, topic) {
			return true
		}
	}
	return r.link.alone && !r.marksExactly(part) || !slices.Equal(waiting, slices.Sorted(maps.Keys(part.Operators)))
}

// cannotDivide reports whether the records that a sink's topic got before a point cannot be told from its later
// records.
func (r *rewind) cannotDivide(part *committed.RewindPoint, topic string) bool {
	ends, written := part.Outputs[topic]
	return written && ends == nil || part.Shards > 1 && r.last.Rewinds.ProducersAfter(part.Epoch) == nil
}

// firstOutdated returns the first offset of a partition that the rewind makes the pipeline skip, or math.MaxInt64.
func (r *rewind) firstOutdated(tp client.TopicPartition) int64 {
	if r.chain != nil && len(r.chain.pending) > 0 {
		if end, has := r.chain.ends[tp]; has {
			return end
		}
	}
	return math.MaxInt64
}

// atPoint reports whether the rewind goes to a rewind point.
func (r *rewind) atPoint() bool { return r.chain != nil && r.chain.point != nil }

// positionAtPoint returns a partition's position at the rewind point. A partition that had not been read yet gets
// offset 0, and so begins at its origin.
func (r *rewind) positionAtPoint(tp client.TopicPartition) committed.SplitState {
	for _, part := range r.chain.point {
		if at, read := part.Position(tp); read {
			return at
		}
	}
	return committed.SplitState{Known: true, Position: committed.PositionOf(0), Watermark: columnar.MinTime}
}

// operatorAtPoint returns how far an operator with a Timing had advanced at the rewind point. All shards agree on that.
func (r *rewind) operatorAtPoint(n *dsl.Node) committed.OperatorPoint {
	return r.chain.point[0].Operators[r.last.Rewinds.PointName(n)]
}

// closingWatermark returns a watermark for the streams that closes all results which were written before the point. The
// streams' own watermarks may be too low for that, as after a partition was added.
func (r *rewind) closingWatermark() int64 {
	closing := columnar.MinTime
	for _, n := range r.operators {
		if t := n.Op.Timing; t != nil && r.operatorAtPoint(n).Emitted != columnar.MinTime {
			closing = max(closing, eventtime.Add(r.operatorAtPoint(n).Emitted, t.Lateness))
		}
	}
	return closing
}

// planChainInputs checks that the sources can do without the outdated records.
func (r *rewind) planChainInputs() {
	for _, f := range r.plan.Sources {
		n := f.Head
		pending := slices.DeleteFunc(slices.Clone(r.chain.pending), func(in committed.ChainRewind) bool { return !r.plan.SourceTopics(n).Has(in.Topic) })
		if len(pending) == 0 {
			continue
		}
		in := pending[0]
		if i := slices.IndexFunc(pending, func(in committed.ChainRewind) bool { return len(in.Cowriters) > 0 }); i >= 0 && r.plan.SourceTopics(n).IsSeveral() {
			in = pending[i]
		}
		if _, skips := r.sources[n].(connector.SkippingSource); !skips {
			r.refuse(n, "it cannot skip the outdated records of topic %s; use the connector topic", in.Topic)
		}
		switch table := r.plan.IsTableSource(n); {
		case table && r.plan.JoinsByTime(n) && (n.RecordTimes || n.EventTime == nil):
			cause := fmt.Sprintf("source %s dates its table by the timestamps of records, and those that are written again get the present time", n.Name)
			r.requireAcceptGap(newGap(cause, columnar.MaxTime), "earlier rows would be joined with older versions")
		case in.Table && r.plan.JoinsByTime(n):
			cause := fmt.Sprintf("source %s is joined by time, and the table in topic %s is set back without the times of its changes", n.Name, in.Topic)
			r.requireAcceptGap(newGap(cause, columnar.MaxTime), "rows could be joined with an older version, or with none")
		case !table && len(in.Cowriters) > 0 && r.feedsWindows(n):
			cause := fmt.Sprintf("topic %s of source %s is also written by %s", in.Topic, n.Name, strings.Join(in.Cowriters, ", "))
			r.requireAcceptGap(newGap(cause, columnar.MaxTime), "the rows that are written again follow newer ones, and can be late")
		}
		for i, e := range r.effects {
			if e.Kind == n.Kind.String() && e.Name == n.Name {
				r.effects[i].Effect += "; it skips the outdated records from now on"
			}
		}
	}
}

// planChainOutputs finds the outdated records in the sinks' topics, and sets the link's Outputs.
func (r *rewind) planChainOutputs(ctx context.Context) error {
	all, err := r.withRecords(ctx, r.last.Rewinds.RewoundOutputs())
	if err != nil {
		return err
	}
	topics, err := r.outdatedTopics(ctx)
	if err != nil {
		return err
	}
	stamp := 1 + mathrand.Int64N(math.MaxInt32)
	for _, topic := range topics {
		sinks := slices.DeleteFunc(slices.Clone(r.plan.Graph.Nodes), func(n *dsl.Node) bool { return !plan.WritesTopic(n, topic) })
		end, err := outputs.MarkEnd(ctx, r.shard.Client, topic)
		if err != nil {
			return fmt.Errorf("sink %s: find the end of topic %s: %w", sinks[0].Name, topic, err)
		}
		if end == nil {
			continue
		}
		records, err := r.writtenSincePoint(ctx, topic, end)
		if err != nil {
			return fmt.Errorf("sink %s: %w", sinks[0].Name, err)
		}
		if others := r.link.Cowriters[topic]; records[0].Producers == nil && len(others) > 0 {
			if r.link.Readers[topic] == nil {
				continue
			}
			r.refuse(sinks[0], "topic %s also has the records of %s, and nothing tells them from those that this pipeline wrote with an earlier release "+
				"or without transactions; stop the writers, give each a new topic, and rewind each to earliest; then delete the readers and their results, and run them on those topics", topic, strings.Join(others, ", "))
		}
		all = append(all, committed.ChainRewind{
			ID: rand.Text(), Topic: topic, Records: records, Stamp: stamp, To: r.asked, At: r.to, Readers: r.link.Readers[topic],
			Cowriters: r.link.Cowriters[topic], Table: slices.ContainsFunc(sinks, isTableSink),
		})
	}
	r.outputs = all
	return nil
}

// outdatedTopics returns, sorted, the topics whose records the rewind marks as outdated: each topic that has readers.
// For the sake of future readers it adds the sinks' other topics, if exactly their records after the point are written
// again.
func (r *rewind) outdatedTopics(ctx context.Context) ([]string, error) {
	topics := slices.Collect(maps.Keys(r.link.Readers))
	if !r.chain.lacksInput && len(r.gaps) == 0 {
		listed, err := r.client.ListTopics(ctx)
		if err != nil {
			return nil, err
		}
		for _, t := range listed {
			written := slices.ContainsFunc(r.plan.Graph.Nodes, func(n *dsl.Node) bool { return plan.WritesTopic(n, t.Name) })
			if written && !slices.ContainsFunc(r.chain.point, func(part *committed.RewindPoint) bool { return r.cannotDivide(part, t.Name) }) {
				topics = append(topics, t.Name)
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics), nil
}

// readersOfSink returns the sorted names of the pipelines that are rewound with a sink, or nil.
func (r *rewind) readersOfSink(sink *dsl.Node) (readers []string) {
	if r.link == nil {
		return nil
	}
	for topic, names := range r.link.Readers {
		if plan.WritesTopic(sink, topic) {
			readers = append(readers, names...)
		}
	}
	slices.Sort(readers)
	return slices.Compact(readers)
}

func isTableSink(n *dsl.Node) bool { return n.Table != nil }

// writtenSincePoint returns the ranges of records that the pipeline has written to a topic between the point and end.
// The first range begins where all shards had passed the point. Before that offset, records of shards that had passed
// it alternate with records of shards that had not, so each shard also gets a range.
func (r *rewind) writtenSincePoint(ctx context.Context, topic string, end *outputs.Mark) ([]connector.Outdated, error) {
	var epoch uint64
	if r.atPoint() {
		epoch = r.chain.point[0].Epoch
	}
	var earlier []*committed.RewindPoint
	for _, point := range r.last.Rewinds.Points() {
		if point[0].Epoch < epoch {
			earlier = point
		}
	}
	from, err := r.endsAt(ctx, r.chain.point, topic, end)
	if err != nil {
		return nil, err
	}
	all := []connector.Outdated{{TopicID: end.TopicID, From: from, Until: end.Offsets, Producers: r.last.Rewinds.ProducersAfter(epoch)}}
	if len(r.chain.point) < 2 {
		return all, nil
	}
	for _, part := range r.chain.point {
		// A shard passes a point only after all shards have passed the previous point. So the previous point gives a
		// lower bound for the partitions that this shard seldom writes.
		own, err := r.endsAt(ctx, append(slices.Clip(earlier), part), topic, end)
		if err != nil {
			return nil, err
		}
		all = append(all, connector.Outdated{TopicID: end.TopicID, From: own, Until: from, Producers: r.last.Rewinds.ProducersOf(part.Shard)})
	}
	return all, nil
}

// endsAt returns, for each partition of a topic, the highest offset that the given parts of points have recorded. end
// is the topic's present end, which the result does not exceed.
func (r *rewind) endsAt(ctx context.Context, parts []*committed.RewindPoint, topic string, end *outputs.Mark) ([]int64, error) {
	ends := make([]int64, len(end.Offsets))
	for _, part := range parts {
		limits := end.Offsets
		if id := part.TopicIDs[topic]; id != "" && id != end.TopicID {
			t, err := r.client.DescribeTopic(ctx, topic)
			if err != nil {
				return nil, err
			}
			restored, err := restoredtopic.Ends(ctx, r.client, t)
			if err != nil {
				return nil, err
			}
			was := outputs.Mark{TopicID: id, Offsets: end.Offsets}
			limits = make([]int64, len(ends))
			for i := range limits {
				limits[i] = was.Offset(t, restored, int32(i))
			}
		}
		for i, offset := range part.Outputs[topic] {
			if i < len(ends) {
				ends[i] = max(ends[i], min(offset, limits[i]))
			}
		}
	}
	return ends, nil
}

// withRecords returns the rewinds whose topics still have any of their outdated records.
func (r *rewind) withRecords(ctx context.Context, all []committed.ChainRewind) (kept []committed.ChainRewind, err error) {
	for _, rewind := range all {
		has, err := rewind.HasRecords(ctx, r.client)
		if err != nil {
			return nil, err
		}
		if has {
			kept = append(kept, rewind)
		}
	}
	return kept, nil
}

// recordChain makes the epoch that ends the rewind record what the pipeline skips, and what its readers must skip.
func (r *rewind) recordChain() {
	var epoch uint64
	if r.atPoint() {
		epoch = r.chain.point[0].Epoch
	}
	r.last.Rewinds.ReturnTo(epoch)
	if !r.link.alone {
		r.last.Rewinds.EndChainRewind(r.chain.skipped, r.outputs)
	}
}

// repeats reports whether the rewind makes a sink write rows that it has already written.
func (r *rewind) repeats(sink *dsl.Node) bool {
	if listsRows(sink) {
		return true
	}
	for n := range plan.Feeding(r.plan.Graph, sink) {
		switch {
		case n == nil: // the errors of all nodes
			if slices.ContainsFunc(slices.Collect(maps.Values(r.positions)), (*targetPosition).moves) {
				return true
			}
		case n.Kind == dsl.Source:
			if !r.plan.IsTableSource(n) && slices.ContainsFunc(r.positionsOf(n), (*targetPosition).moves) {
				return true
			}
		case plan.EmitsByWatermark(n):
			at, known := r.last.Operators.EmittedBy(n)
			if r.last.Operators.HasEnded(n) || r.last.Sinks.HasLedgers || known && committed.Accepts(n, r.limit(n)) < at {
				return true
			}
		}
	}
	return false
}
