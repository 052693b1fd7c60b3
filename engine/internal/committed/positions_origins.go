package committed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// Origin is where a pipeline has begun to read a partition. Nothing in the log shows that later, and a rewind must begin
// at exactly the same record.
type Origin struct {
	First int64 `json:"first"`
	// Snapshot is the end of the records that were a table's snapshot; see plan.HasSnapshot.
	Snapshot *int64 `json:"snapshot,omitempty"`
	// Watermark is the watermark of the other splits, at which a partition that was added later has begun; otherwise 0.
	// It serves only to explain late rows.
	Watermark int64 `json:"watermark,omitzero"`
}

// Begin makes the next epoch record the origin of a split that has no position. It returns the position at which to open
// the split, or nil if the source will find the same position by itself. Without acceptGap, it fails for a table that has lost records.
func (l *Log) Begin(ctx context.Context, last *Epoch, n *dsl.Node, source connectors.Source, split connectors.Split, acceptGap bool) (from []byte, err error) {
	beginner, tells := source.(connector.Beginner)
	tp, isTopic := last.Topics.splits[SplitKey{n.Name, split.ID}]
	if !tells || !isTopic {
		return nil, nil
	}
	first, moves, err := beginner.Begin(ctx, split)
	several := l.plan.SourceTopics(n).IsSeveral()
	if err == nil && moves && several && !slices.Contains(last.Topics.unstarted, n) {
		first, err = l.laterStart(ctx, last, tp)
	}
	if err != nil {
		return nil, err
	}
	if _, began := last.Positions.origins[tp.String()]; first > 0 && !began && !acceptGap && l.plan.IsTableSource(n) && n.Config.Values["start"].Text == "earliest" {
		if err := l.checkWholeTable(ctx, tp, first); err != nil {
			return nil, err
		}
	}
	origin := Origin{First: first}
	if l.plan.HasSnapshot(n) {
		ends, err := l.client.ListOffsets(ctx, client.LastStable, tp)
		if err != nil {
			return nil, err
		}
		origin.Snapshot = new(ends[tp])
	}
	if moves || several { // a layout must record the offsets and the ID of each topic that can leave
		from = PositionOf(first)
	}
	if moves || origin != (Origin{}) {
		last.Positions.setOrigin(tp, origin)
	}
	return from, nil
}

func (ps *Positions) setOrigin(tp client.TopicPartition, origin Origin) {
	if ps.origins == nil {
		ps.origins = map[string]Origin{}
	}
	ps.origins[tp.String()] = origin
}

// BeginAtWatermark makes the next epoch record the Origin.Watermark of a new split of a stream. It follows Log.Begin.
func (ps *Positions) BeginAtWatermark(n *dsl.Node, split string, watermark int64) {
	tp, isTopic := ps.topics.splits[SplitKey{n.Name, split}]
	if !isTopic || watermark == columnar.MinTime || ps.plan.IsTableSource(n) {
		return
	}
	origin := ps.origins[tp.String()]
	origin.Watermark = watermark
	ps.setOrigin(tp, origin)
}

// FirstWatermark returns the Origin.Watermark of a split, or nil if it has none.
func (ps *Positions) FirstWatermark(n *dsl.Node, split string) *int64 {
	if origin := ps.origins[ps.topics.splits[SplitKey{n.Name, split}].String()]; origin.Watermark != 0 {
		return &origin.Watermark
	}
	return nil
}

// laterStart returns where a partition begins under `start: latest` after its source's first epoch. That option applies
// only to the topics which the first epoch has had.
func (l *Log) laterStart(ctx context.Context, last *Epoch, tp client.TopicPartition) (int64, error) {
	if origin, began := last.Positions.origins[tp.String()]; began {
		return origin.First, nil
	}
	starts, err := l.client.ListOffsets(ctx, client.Earliest, tp)
	return starts[tp], err
}

// checkWholeTable fails if retention may have deleted rows of a table, whose partition begins at first. Compaction also
// moves that offset, but keeps the last version of each row.
func (l *Log) checkWholeTable(ctx context.Context, tp client.TopicPartition, first int64) error {
	configs, err := l.client.TopicConfigs(ctx, tp.Topic)
	if err != nil && !errors.Is(err, client.ErrNotAuthorized) || configs["cleanup.policy"] == "compact" {
		return err
	}
	grant := ""
	if err != nil {
		grant = "if the topic is only compacted, grant describe_configs on it; otherwise "
	}
	return fmt.Errorf("the first %d records of %s have been deleted, so the table would lack the rows that have not changed since; %s"+
		"have its producer write the whole table again, if it can, and run once with --accept-gap", first, tp, grant)
}

// Origin returns the origin of a partition. It counts as recorded if any partition of the same topic has a recorded
// origin.
func (ps *Positions) Origin(tp client.TopicPartition) (origin Origin, recorded bool) {
	if origin, recorded = ps.origins[tp.String()]; recorded {
		return origin, true
	}
	for partition, sibling := range ps.origins {
		if strings.HasPrefix(partition, tp.Topic+"/") { // tp was added later, or began at 0
			if sibling.Snapshot != nil {
				origin.Snapshot = new(int64)
			}
			return origin, true
		}
	}
	return origin, false
}

// BeganBefore returns a function that reports whether the pipeline began to read any partition before the end of a
// rewind's outdated records. The function is safe for concurrent use.
func (ps *Positions) BeganBefore() func(ChainRewind) bool {
	origins := maps.Clone(ps.origins)
	return func(r ChainRewind) bool {
		for _, records := range r.Records {
			for i, until := range records.Until {
				tp := client.TopicPartition{Topic: r.Topic, Partition: int32(i)}
				if max(records.From[i], origins[tp.String()].First) < until {
					return true
				}
			}
		}
		return false
	}
}
