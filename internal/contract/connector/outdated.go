package connector

import "slices"

// Outdated describes records of a topic that a rewind of their writer has taken back. The writer appends their
// replacements, so a reader that counted both would count rows twice.
type Outdated struct {
	TopicID string `json:"topic_id"` // in hex; the offsets mean nothing in a recreated topic
	// From and Until have the first offset and the end in each partition. They are equally long.
	From  []int64 `json:"from"`
	Until []int64 `json:"until"`
	// Producers, unless it is nil, limits the records to those with these producer IDs.
	Producers []int64 `json:"producers,omitempty"`
}

// Has reports whether a record batch is outdated, given its first and last offset.
func (o *Outdated) Has(partition int32, first, last, producer int64) bool {
	if int(partition) >= len(o.Until) || last < o.From[partition] || first >= o.Until[partition] {
		return false
	}
	return o.Producers == nil || slices.Contains(o.Producers, producer)
}

// SkippingSource is a connectors.Source of a topic that can leave out records, as if they were aborted.
type SkippingSource interface {
	// Skip sets the records to leave out, by topic. It takes effect for the readers that are opened after the next call of Splits.
	Skip(map[string][]Outdated)
}
