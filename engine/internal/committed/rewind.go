package committed

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// A rewind takes a pipeline back to an earlier time: a backfill computes the state of that time, and the sinks get the
// later results again. This file records the end of a rewind.

// Offset returns the offset of a topic's split, if it has one.
func (s SplitState) Offset() (offset int64, ok bool) {
	offset, err := topicOffset(s.Position)
	return offset, err == nil
}

// Rewound makes the next epoch record which records of a sink's topic a rewind has outdated. A table writes only the rows
// that change, so its topic must also get the rows of the windows that are open again.
func (c *Epoch) Rewound(sink *dsl.Node, m outputs.Mark) {
	topic := sink.Sink.Topic
	c.Rewinds = merged(c.Rewinds, outputs.Rewinds{topic: m.After(c.Rewinds[topic])})
	if sink.Table != nil && !slices.Contains(c.Reopened, topic) {
		c.Reopened = append(slices.Clip(c.Reopened), topic)
	}
}

// ForgetMarks makes the next epoch record no mark of an earlier rewind for a topic.
func (c *Epoch) ForgetMarks(topic string) {
	c.Rewinds = maps.Clone(c.Rewinds)
	delete(c.Rewinds, topic)
}

// EndRewind makes the next epoch record the state that a rewind's backfill has computed. limit returns the highest
// watermark that each operator can have had in the backfill. The old state's unfinished steps and provisional rows are
// forgotten.
func (c *Epoch) EndRewind(w Writer, backfill *Epoch, limit func(*dsl.Node) int64) error {
	clear(c.emitted)
	c.ended = nil
	for _, f := range c.plan.Stages {
		n := f.Head
		c.Rebuilt(n)
		if n.Op.Timing == nil {
			continue
		}
		at := columnar.MinTime // rather than unknown, which would let a rebuild discard the results that are due
		if reached, known := backfill.EmittedBy(n); known && limit(n) != columnar.MinTime {
			at = min(reached, emittedUntil(n.Op.Timing, limit(n), columnar.MinTime))
		}
		c.emitted[c.StableName(n)] = at
	}
	c.Unfinished = nil
	c.EndFlush = false
	c.HasLedgers = false
	_, err := c.RetireProvisional(w)
	return err
}
