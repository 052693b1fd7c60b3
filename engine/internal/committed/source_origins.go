package committed

import (
	"context"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/log/client"
)

// Origin is where a pipeline has begun to read a partition. Nothing in the log shows that later, and a rewind must begin
// at exactly the same record.
type Origin struct {
	First int64 `json:"first"`
	// Snapshot is the end of the records that were a table's snapshot; see plan.HasSnapshot.
	Snapshot *int64 `json:"snapshot,omitempty"`
}

// Begin makes the next epoch record the origin of a split that has no position. It returns the position at which to open
// the split, or nil if the source will find the same position by itself.
func (l *Log) Begin(ctx context.Context, last *Epoch, n *dsl.Node, source connectors.Source, split connectors.Split) (from []byte, err error) {
	beginner, tells := source.(connector.Beginner)
	tp, isTopic := last.topicSplits[SplitKey{n.Name, split.ID}]
	if !tells || !isTopic {
		return nil, nil
	}
	first, moves, err := beginner.Begin(ctx, split)
	if err != nil {
		return nil, err
	}
	origin := Origin{First: first}
	if l.plan.HasSnapshot(n) {
		ends, err := l.client.ListOffsets(ctx, client.LastStable, tp)
		if err != nil {
			return nil, err
		}
		origin.Snapshot = new(ends[tp])
	}
	if moves {
		from = PositionOf(first)
	}
	if moves || origin != (Origin{}) {
		if last.origins == nil {
			last.origins = map[string]Origin{}
		}
		last.origins[tp.String()] = origin
	}
	return from, nil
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
