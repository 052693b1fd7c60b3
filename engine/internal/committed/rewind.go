package committed

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// Rewinds holds what a rewind needs from earlier epochs, and what it leaves for later ones.
//
// A rewind takes a pipeline back to an earlier time: a backfill computes the state of that time, and the sinks get the
// later results again. Moving the offsets back is not enough, because the old results stay in the sinks' topics, the
// readers of these topics have used them, and compaction can remove the input. So epochs record the points to which a
// pipeline can return, the records that are outdated, the input that must stay, and the records that were read twice.
//
//  1. Marks and rereads are replaced, never changed, since callers keep them.
//  2. A [RewindPoint] counts only once every shard has recorded its part. A return to a point deletes the later points.
//  3. A pipeline skips the records of a [ChainRewind] only if it has read none of them, or has rewound too.
//  4. The offsets that a rewind expects to stay complete end no earlier than they did for the previous rewind.
type Rewinds struct {
	plan   *plan.Plan
	names  *Names
	number *atomic.Uint64
	side   *sideStore
	topics *Topics
	sinks  *SinkRecords

	Marks       outputs.Rewinds       // the records of the sinks' topics that rewinds have outdated
	compactions map[string]Compaction // the gaps that the last rewind has found, by "topic/partition"
	rereads     redrive.Rereads       // the rewinds and rebuilds that may have read a dead letter's record again
	outdated    outdatedTopics
}

func (rw *Rewinds) load(log *Recorded) {
	rw.Marks = log.Epoch.Rewinds
	rw.compactions = log.Epoch.Compactions
	rw.rereads = log.Epoch.Rereads
	rw.rereads.Missed = log.misses
}

// Rewound makes the next epoch record which records of a sink's topic a rewind has outdated. A table writes only the rows
// that change, so its topic must also get the rows of the windows that are open again.
func (rw *Rewinds) Rewound(sink *dsl.Node, m outputs.Mark) {
	topic := sink.Sink.Topic
	rw.Marks = merged(rw.Marks, outputs.Rewinds{topic: m.After(rw.Marks[topic])})
	if sink.Table != nil && !slices.Contains(rw.sinks.Reopened, topic) {
		rw.sinks.Reopen(topic)
	}
}

// ForgetMarks makes the next epoch record no mark of an earlier rewind for a topic.
func (rw *Rewinds) ForgetMarks(topic string) {
	rw.Marks = maps.Clone(rw.Marks)
	delete(rw.Marks, topic)
}

// EndRewind makes the next epoch record the state that a rewind's backfill has computed. limit returns the highest
// watermark that each operator can have had in the backfill. The old state's unfinished steps and provisional rows are
// forgotten.
func (c *Epoch) EndRewind(backfill *Epoch, limit func(*dsl.Node) int64) {
	clear(c.Operators.emitted)
	c.Operators.ended = nil
	for _, f := range c.plan.Stages {
		n := f.Head
		c.Rebuilt(n)
		if n.Op.Timing == nil {
			continue
		}
		at := columnar.MinTime // rather than unknown, which would let a rebuild discard the results that are due
		if reached, known := backfill.Operators.EmittedBy(n); known && limit(n) != columnar.MinTime {
			at = min(reached, emittedUntil(n.Op.Timing, limit(n), columnar.MinTime))
		}
		c.Operators.emitted[c.Names.Of(n)] = at
	}
	c.Operators.Unfinished = nil
	c.Operators.EndFlush = false
	c.Sinks.HasLedgers = false
}
