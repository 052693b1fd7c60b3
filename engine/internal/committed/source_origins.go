package committed

import (
	"context"
	"errors"
	"fmt"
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
	tp, isTopic := last.topicSplits[SplitKey{n.Name, split.ID}]
	if !tells || !isTopic {
		return nil, nil
	}
	first, moves, err := beginner.Begin(ctx, split)
	several := l.plan.SourceTopics(n).IsSeveral()
	if err == nil && moves && several && !slices.Contains(last.unstarted, n) {
		first, err = l.laterStart(ctx, last, tp)
	}
	if err != nil {
		return nil, err
	}
	if _, began := last.origins[tp.String()]; first > 0 && !began && !acceptGap && l.plan.IsTableSource(n) && n.Config.Values["start"].Text == "earliest" {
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
		last.setOrigin(tp, origin)
	}
	return from, nil
}

func (c *Epoch) setOrigin(tp client.TopicPartition, origin Origin) {
	if c.origins == nil {
		c.origins = map[string]Origin{}
	}
	c.origins[tp.String()] = origin
}

// BeginAtWatermark makes the next epoch record the Origin.Watermark of a new split of a stream. It follows Log.Begin.
func (c *Epoch) BeginAtWatermark(n *dsl.Node, split string, watermark int64) {
	tp, isTopic := c.topicSplits[SplitKey{n.Name, split}]
	if !isTopic || watermark == columnar.MinTime || c.plan.IsTableSource(n) {
		return
	}
	origin := c.origins[tp.String()]
	origin.Watermark = watermark
	c.setOrigin(tp, origin)
}

// FirstWatermark returns the Origin.Watermark of a split, or nil if it has none.
func (c *Epoch) FirstWatermark(n *dsl.Node, split string) *int64 {
	if origin := c.origins[c.topicSplits[SplitKey{n.Name, split}].String()]; origin.Watermark != 0 {
		return &origin.Watermark
	}
	return nil
}

// laterStart returns where a partition begins under `start: latest` after its source's first epoch. That option applies
// only to the topics which the first epoch has had.
func (l *Log) laterStart(ctx context.Context, last *Epoch, tp client.TopicPartition) (int64, error) {
	if origin, began := last.origins[tp.String()]; began {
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
func (c *Epoch) Origin(tp client.TopicPartition) (origin Origin, recorded bool) {
	if origin, recorded = c.origins[tp.String()]; recorded {
		return origin, true
	}
	for partition, sibling := range c.origins {
		if strings.HasPrefix(partition, tp.Topic+"/") { // tp was added later, or began at 0
			if sibling.Snapshot != nil {
				origin.Snapshot = new(int64)
			}
			return origin, true
		}
	}
	return origin, false
}
