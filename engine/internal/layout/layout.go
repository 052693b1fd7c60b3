// Package layout decides which shard owns which input and state partitions, and which worker runs which shard. It does no
// I/O. A Layout is committed to the log; Assign is the assignor of the pipeline's consumer group; and Scaler decides when
// the number of shards changes.
package layout

// ExchangeFormat is the version of the records that shards send each other.
const ExchangeFormat = 1

// Layout says which shard has which partitions. It changes only at a cut: a moment at which no row is
// between shards, so that the log holds what one process could have committed. A nil Layout has one shard.
type Layout struct {
	// Epoch is the epoch that has committed the layout. Its shards begin with the next.
	Epoch  uint64 `json:"epoch"`
	Shards int    `json:"shards"`
	// Cut is set once the shards have ended, and the splits topic holds all that they have committed.
	// Shard 0 then has the whole pipeline until it commits the next layout.
	Cut bool `json:"cut,omitempty"`
	// Broken is why the shards cannot reach a cut, so that shard 0 must end the layout by force. LostRows is set at that
	// forced cut if rows were in transit between the shards.
	Broken   string `json:"broken,omitempty"`
	LostRows bool   `json:"lost_rows,omitempty"`

	// Version identifies the pipeline that runs. Another version with the same Shape can read its rows in the exchange
	// topic.
	Version string `json:"version"`
	Shape   string `json:"shape,omitempty"`
	// Traffic is nil if it is unknown what the shards send each other. Only a version with the same Shape can drain them then.
	Traffic *Traffic `json:"traffic,omitempty"`

	// State holds the shard of each state partition.
	State []int32 `json:"state,omitempty"`
	// Input holds the shard of each partition of the source topics. Shard 0 has all other splits.
	Input map[string][]int32 `json:"input,omitempty"`

	// Exchange holds the offset at which the layout begins in each partition of the exchange topic.
	Exchange []int64 `json:"exchange,omitempty"`
	// TopicIDs holds the hex IDs of the exchange topic and the shards topic, by name.
	TopicIDs map[string]string `json:"topic_ids,omitempty"`
}

// Distributed reports whether several shards commit epochs in lockstep.
func (l *Layout) Distributed() bool { return l != nil && l.Shards > 1 && !l.Cut }

// Count returns the number of shards, also of a layout that is cut.
func (l *Layout) Count() int {
	if l == nil {
		return 1
	}
	return max(l.Shards, 1)
}

// Summary returns the part of a layout that the group needs.
func (l *Layout) Summary() *Layout {
	if l == nil {
		return nil
	}
	return &Layout{Epoch: l.Epoch, Shards: l.Shards, Cut: l.Cut, Version: l.Version}
}

// Reader returns the shard that reads a partition of a source's topic, or -1 if the partition was added after the layout
// began.
func (l *Layout) Reader(topic string, partition int32) int {
	shards, shared := l.Input[topic]
	switch {
	case !shared:
		return 0
	case int(partition) >= len(shards):
		return -1
	}
	return int(shards[partition])
}

// Partitions returns the state partitions that a placement gives to a shard, ascending.
func Partitions(placement []int32, shard int) (own []int32) {
	for partition, holder := range placement {
		if int(holder) == shard {
			own = append(own, int32(partition))
		}
	}
	return own
}

// Place returns the shard of each state partition. The shares differ by at most one, and each further
// shard only takes partitions from the others, so a rescale moves as few as possible.
func Place(partitions, shards int) []int32 {
	placement, own := make([]int32, partitions), make([][]int32, shards)
	own[0] = Partitions(placement, 0)
	for added := 1; added < shards; added++ {
		for range partitions / (added + 1) {
			richest := 0
			for shard := range added {
				if len(own[shard]) >= len(own[richest]) {
					richest = shard
				}
			}
			last := len(own[richest]) - 1
			moved := own[richest][last]
			own[richest] = own[richest][:last]
			own[added] = append(own[added], moved)
			placement[moved] = int32(added)
		}
	}
	return placement
}

// Newer returns the later of two layouts. It returns a if neither is later.
func Newer(a, b *Layout) *Layout {
	if a == nil || b != nil && (b.Epoch > a.Epoch || b.Epoch == a.Epoch && (b.Cut && !a.Cut || b.Broken != "" && a.Broken == "")) {
		return b
	}
	return a
}
