package outputs

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/log/client"
)

// maxRewinds bounds the marks of a topic, which every epoch records.
const maxRewinds = 32

// Mark is a place in a sink's topic before which records are outdated: an earlier version of the pipeline wrote them
// with other keys, windows or another format, or a rewind writes them again. Read with later ones, they would count twice.
type Mark struct {
	TopicID string  `json:"topic_id"` // the offsets mean nothing in a recreated topic
	Offsets []int64 `json:"offsets"`  // by partition
	// From, if set, limits the outdated records to those with at least this time in Column, in microseconds.
	// Without a Column, that is the record's timestamp.
	From   *int64 `json:"from,omitempty"`
	Column string `json:"column,omitempty"`
	// Inexact is set if the outdated records can be other than those that are written again.
	Inexact bool `json:"inexact,omitzero"`
}

// Rewinds holds the marks that rewinds have left, by topic and oldest first.
type Rewinds map[string][]Mark

// MarkEnd returns a mark at the end of a topic, or nil if that is missing or denied, which the sink reports.
func MarkEnd(ctx context.Context, c *client.Client, topic string) (*Mark, error) {
	t, err := c.DescribeTopic(ctx, topic)
	if errors.Is(err, client.ErrUnknownTopic) || errors.Is(err, client.ErrNotAuthorized) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	all := logrange.Partitions(topic, len(t.Partitions))
	ends, err := c.ListOffsets(ctx, client.HighWatermark, all...)
	m := &Mark{TopicID: hex.EncodeToString(t.ID[:])}
	for _, tp := range all {
		m.Offsets = append(m.Offsets, ends[tp])
	}
	return m, err
}

// Offset returns where the mark lies in a partition of a topic.
func (m *Mark) Offset(t *client.Topic, partition int32) int64 {
	if m.TopicID != hex.EncodeToString(t.ID[:]) || int(partition) >= len(m.Offsets) {
		return 0
	}
	return m.Offsets[partition]
}

// After returns a new list of the earlier marks that still matter, and m. If they are too many, it joins
// the two oldest, which leaves out more records rather than count any twice.
func (m Mark) After(earlier []Mark) []Mark {
	all := append(slices.DeleteFunc(slices.Clone(earlier), m.covers), m)
	if len(all) <= maxRewinds {
		return all
	}
	first, joined := all[0], &all[1]
	joined.Inexact, joined.From = true, first.From
	if joined.Column != first.Column {
		joined.From, joined.Column = nil, ""
	}
	return all[1:]
}

// covers reports whether m outdates all records that an earlier mark does.
func (m Mark) covers(earlier Mark) bool {
	return m.TopicID != earlier.TopicID || m.From == nil || earlier.From != nil && m.Column == earlier.Column && *m.From <= *earlier.From
}

// Succeed returns the record next, with the Since that each sink needs after the record last. It also returns the
// sinks whose Since is new. Call it when the last version can no longer write, and before the next one does.
func Succeed(ctx context.Context, c *client.Client, last, next []byte, rewinds Rewinds) (_ []byte, changed []Sink, err error) {
	o, err := decode("", next)
	if err != nil { // it was too large
		return next, nil, nil
	}
	before, err := decode("", last)
	if err != nil { // as at the first run
		before = None("")
	}
	for i := range o.Sinks {
		s := &o.Sinks[i]
		s.Rewinds = rewinds[s.Topic]
		old := before.predecessor(s)
		if old == nil {
			continue
		}
		s.Since = old.Since
		if s.continues(old) && !s.rekeys(old) {
			continue
		}
		end, err := MarkEnd(ctx, c, s.Topic)
		if err != nil {
			return nil, nil, err
		}
		if end != nil && !(s.continues(old) && s.rewoundAt(end)) {
			s.Since, changed = end, append(changed, *s)
		}
	}
	value, _ := o.Encode() // without a record, queries say that they cannot find the sinks
	return value, changed, nil
}

// IsUrgent reports whether the record next has marks or losses that the record last lacks. A query must not see a
// result before them.
func IsUrgent(last, next []byte) bool {
	o, err := decode("", next)
	if err != nil {
		return false
	}
	before, err := decode("", last)
	if err != nil {
		before = None("")
	}
	return slices.ContainsFunc(o.Sinks, func(s Sink) bool {
		old := cmp.Or(before.predecessor(&s), &Sink{})
		return s.Rewinds != nil && !reflect.DeepEqual(old.Rewinds, s.Rewinds) || s.Losses != nil && !reflect.DeepEqual(old.Losses, s.Losses)
	})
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
	if old.Key == nil && old.Windows == "" && reflect.DeepEqual(old.Columns, s.Columns) { // an earlier release knew no key behind a join
		sameKey = true
	}
	sameGrid := func(a, b string) bool { return a == b || a == "" || b == "" }
	return s.Format == old.Format && s.Table == old.Table && (s.Table || s.Key == nil || sameKey) && sameGrid(s.Grid, old.Grid) && sameGrid(s.WindowGrid, old.WindowGrid)
}

// rekeys reports whether s can write the provisional results of old again under other keys. Otherwise only a
// rewind writes a window twice.
func (s *Sink) rekeys(old *Sink) bool {
	return old.Bounded && !s.Table && s.KeyHash != old.KeyHash && s.KeyHash != "" && old.KeyHash != ""
}

// rewoundAt reports whether nothing was written after the last rewind, whose mark covers all provisional results.
func (s *Sink) rewoundAt(end *Mark) bool {
	n := len(s.Rewinds)
	return n > 0 && s.Rewinds[n-1].TopicID == end.TopicID && slices.Equal(s.Rewinds[n-1].Offsets, end.Offsets)
}
