package committed

import "context"

// RecreatedTarget returns the topic of a table's sink that has been deleted and created again since the table was written
// to it, or "". A failed look-up is left to the next call.
func (l *Log) RecreatedTarget(ctx context.Context, last *Epoch) string {
	written := last.Fingerprints.Next
	if last.Layout.Distributed() { // a shard's take-over refreshes no sink
		written = last.loaded.Fingerprints
	}
	ctx, cancel := context.WithTimeout(ctx, LookUpTimeout)
	defer cancel()
	now, _, err := l.tableTopicIDs(ctx)
	if err != nil || written == nil {
		return ""
	}
	for topic, id := range now {
		if was := written.Topics[topic]; was != "" && id != was && id != "none" {
			return topic
		}
	}
	return ""
}
