package outputs

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/log/client"
)

// Since is where the records begin that fit a sink's description. An earlier version of the pipeline wrote those
// before them, with other keys, windows or another format. Read together, they would count the input twice.
type Since struct {
	TopicID string  `json:"topic_id"` // the offsets mean nothing in a recreated topic
	Offsets []int64 `json:"offsets"`  // by partition
}

// Succeed returns the record next, with the Since that each sink needs after the record last. It also returns the
// sinks whose Since is new. Call it when the last version can no longer write, and before the next one does.
func Succeed(ctx context.Context, c *client.Client, last, next []byte) (_ []byte, changed []Sink, err error) {
	before, errLast := decode("", last)
	o, errNext := decode("", next)
	if errLast != nil || errNext != nil { // as at the first run
		return next, nil, nil
	}
	for i := range o.Sinks {
		s := &o.Sinks[i]
		switch old := before.predecessor(s); {
		case old == nil:
		case s.continues(old):
			s.Since = old.Since
		default:
			if s.Since, err = endOf(ctx, c, s.Topic); err != nil {
				return nil, nil, err
			} else if s.Since != nil {
				changed = append(changed, *s)
			}
		}
	}
	value, _ := o.Encode() // without a record, queries say that they cannot find the sinks
	return value, changed, nil
}

// predecessor returns the sink that wrote the topic of s, or nil. Of several it prefers the one with the same name.
func (o *Outputs) predecessor(s *Sink) (found *Sink) {
	for i, old := range o.Sinks {
		if old.Topic == s.Topic && (found == nil || old.Name == s.Name) {
			found = &o.Sinks[i]
		}
	}
	return found
}

// continues reports whether the rows of old belong with those of s. A table's sink deletes outdated keys itself.
func (s *Sink) continues(old *Sink) bool {
	sameKey := slices.Equal(slices.Sorted(slices.Values(s.Key)), slices.Sorted(slices.Values(old.Key)))
	sameGrid := s.Grid == old.Grid || s.Grid == "" || old.Grid == ""
	return s.Format == old.Format && s.Table == old.Table && (s.Table || s.Key == nil || sameKey) && sameGrid
}

// endOf returns nil for a topic that is missing or denied, which the sink reports.
func endOf(ctx context.Context, c *client.Client, topic string) (*Since, error) {
	t, err := c.DescribeTopic(ctx, topic)
	if errors.Is(err, client.ErrUnknownTopic) || errors.Is(err, client.ErrNotAuthorized) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	all := logrange.Partitions(topic, len(t.Partitions))
	ends, err := c.ListOffsets(ctx, client.HighWatermark, all...)
	since := &Since{TopicID: hex.EncodeToString(t.ID[:])}
	for _, tp := range all {
		since.Offsets = append(since.Offsets, ends[tp])
	}
	return since, err
}

// Offset returns where to begin in a partition of a topic.
func (s *Since) Offset(t *client.Topic, partition int32) int64 {
	if s.TopicID != hex.EncodeToString(t.ID[:]) || int(partition) >= len(s.Offsets) {
		return 0
	}
	return s.Offsets[partition]
}
