package committed

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// removedRows is a side record that bounds the event times of the rows that compaction had removed from a partition
// before a rewind. Final windows still count these rows, but the partition's timeIndex is built again from the rows that
// are left.
type removedRows struct {
	TopicID   string `json:"topic_id,omitempty"`
	EventTime string `json:"event_time"` // see eventTimeHash
	Highest   int64  `json:"highest"`
}

func removedKey(tp client.TopicPartition) string { return "removed//" + tp.String() }

// KeepRemoved makes the next epoch record the highest event time that the holes of a partition can have had.
func (ps *Positions) KeepRemoved(source *dsl.Node, tp client.TopicPartition, highest int64) {
	ps.side.set(removedKey(tp), removedRows{ps.topics.id(tp.Topic), eventTimeHash(source), highest})
}

// highestRemoved returns what KeepRemoved has recorded for this topic and event time, or MinTime.
func (ps *Positions) highestRemoved(source *dsl.Node, tp client.TopicPartition) int64 {
	var r removedRows
	if !ps.side.read(removedKey(tp), &r) || r.TopicID != ps.topics.id(tp.Topic) || r.EventTime != eventTimeHash(source) {
		return columnar.MinTime
	}
	return r.Highest
}
