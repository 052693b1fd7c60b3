package outputs

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
)

// maxRewinds bounds the marks of a topic, which every epoch records.
const maxRewinds = 32

// Mark is a place in a sink's topic. Before that of Sink.Since or of a rewind, records are outdated: an earlier version
// of the pipeline wrote them with other keys or windows, or the rewind writes them again. They would count twice.
type Mark struct {
	TopicID string  `json:"topic_id"` // the offsets mean nothing in a recreated topic
	Offsets []int64 `json:"offsets"`  // by partition
	// From, if set, limits the outdated records to those with at least this time in Column, in microseconds.
	// Without a Column, that is the record's timestamp.
	From   *int64 `json:"from,omitempty"`
	Column string `json:"column,omitempty"`
	// Starts, if set, limits them to those from these offsets on. From is then the least time.
	Starts []int64 `json:"starts,omitempty"`
	// Inexact is set if the outdated records can be other than those that are written again.
	Inexact bool `json:"inexact,omitzero"`
}

// Rewinds holds the marks that rewinds have left, by topic and oldest first.
type Rewinds map[string][]Mark

// Refreshes holds, by topic, where the last refresh began that wrote all rows of a table.
type Refreshes map[string]Mark

// MarkEnd returns a mark at the end of a topic, or nil if that is missing or denied, which the sink reports.
func MarkEnd(ctx context.Context, c *client.Client, topic string) (*Mark, error) {
	return markAt(ctx, c, topic, client.HighWatermark)
}

// MarkStart is like MarkEnd for the first offsets that a topic still has.
func MarkStart(ctx context.Context, c *client.Client, topic string) (*Mark, error) {
	return markAt(ctx, c, topic, client.Earliest)
}

func markAt(ctx context.Context, c *client.Client, topic string, at client.OffsetSpec) (*Mark, error) {
	t, err := c.DescribeTopic(ctx, topic)
	if errors.Is(err, client.ErrUnknownTopic) || errors.Is(err, client.ErrNotAuthorized) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	all := logrange.Partitions(topic, len(t.Partitions))
	offsets, err := c.ListOffsets(ctx, at, all...)
	if err != nil {
		return nil, err
	}
	m := &Mark{TopicID: hex.EncodeToString(t.ID[:])}
	for _, tp := range all {
		m.Offsets = append(m.Offsets, offsets[tp])
	}
	return m, nil
}

// Offset returns where the mark lies in a partition of a topic, given its restoredtopic.Ends.
func (m *Mark) Offset(t *client.Topic, restored map[int32]int64, partition int32) int64 {
	switch id := hex.EncodeToString(t.ID[:]); {
	case !restoredtopic.Related(m.TopicID, id) || int(partition) >= len(m.Offsets):
		return 0
	case m.TopicID != id:
		return min(m.Offsets[partition], restored[partition])
	}
	return m.Offsets[partition]
}

// Reaches reports whether no record lies after m and before o. That also holds if o is a mark in a topic that m's has replaced.
func (m *Mark) Reaches(o Mark) bool {
	for i, offset := range o.Offsets {
		if restoredtopic.Related(m.TopicID, o.TopicID) && offset > 0 && (i >= len(m.Offsets) || m.Offsets[i] < offset) {
			return false
		}
	}
	return true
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
	joined.Starts = first.Starts
	if joined.Column != first.Column {
		joined.From, joined.Column = nil, ""
	}
	return all[1:]
}

// FollowsRewind reports whether one of the earlier marks may have been made since the Starts of m, and has itself no Starts or is inexact.
// It may then have replaced marks that would count again.
func (m *Mark) FollowsRewind(earlier []Mark) bool {
	return slices.ContainsFunc(earlier, func(e Mark) bool {
		return (e.Starts == nil || e.Inexact) && restoredtopic.Related(m.TopicID, e.TopicID) && e.Reaches(Mark{TopicID: m.TopicID, Offsets: m.Starts})
	})
}

// covers reports whether m outdates all records that an earlier mark does. A mark with Starts returns the topic to what
// it was there, which also ends the marks that were made since.
func (m Mark) covers(earlier Mark) bool {
	if m.Starts != nil && restoredtopic.Related(m.TopicID, earlier.TopicID) {
		return !(&Mark{TopicID: m.TopicID, Offsets: m.Starts}).Reaches(earlier)
	}
	return !restoredtopic.Related(m.TopicID, earlier.TopicID) || m.From == nil || earlier.From != nil && m.Column == earlier.Column && *m.From <= *earlier.From
}

// Succeed returns the record next, with the marks that each sink needs after the record last. It also returns the
// sinks whose new Since hides results. Call it when the last version can no longer write, and before the next one does.
func Succeed(ctx context.Context, c *client.Client, last, next []byte, rewinds Rewinds) (_ []byte, changed []Sink, err error) {
	o, err := decode("", next)
	if err != nil { // it was too large
		return next, nil, nil
	}
	before, err := decode("", last)
	if err != nil { // as at the first run
		before = None("")
	}
	o.inheritTargets(before)
	for i := range o.Sinks {
		s := &o.Sinks[i]
		s.Rewinds = rewinds[s.Topic]
		old := before.predecessor(s)
		if old == nil {
			continue
		}
		s.Since, s.Untagged = old.Since, old.Untagged
		s.Versions, s.Former = old.Versions, old.Former
		if s.continues(old) && s.equal(&old.Encoding) && s.takesLedger(old) {
			continue
		}
		end, err := MarkEnd(ctx, c, s.Topic)
		if err != nil {
			return nil, nil, err
		}
		if end != nil && s.follow(old, end, maxVersionBytes/len(o.Sinks)) && !s.Corrected && !s.rewoundUpTo(end) {
			changed = append(changed, *s)
		}
	}
	value, _ := o.Encode() // without a record, queries say that they cannot find the sinks
	return value, changed, nil
}

// rewoundUpTo reports whether a rewind writes all results before end again.
func (s *Sink) rewoundUpTo(end *Mark) bool {
	return slices.ContainsFunc(s.Rewinds, func(m Mark) bool {
		return m.From == nil && !m.Inexact && m.TopicID == end.TopicID && m.Reaches(*end)
	})
}

// follow sets the marks of a sink whose records begin at end, after those of old. It reports whether Since is new.
// Its Versions may take that many bytes.
func (s *Sink) follow(old *Sink, end *Mark, bytes int) bool {
	if !s.continues(old) && !s.endShape(old, end) {
		return true
	}
	if !s.takesLedger(old) {
		s.Untagged = end
	}
	if !s.equal(&old.Encoding) && old.Unreadable == "" {
		s.endVersion(old, end)
		s.limitVersions(bytes)
	}
	return s.Since != old.Since
}

// takesLedger reports whether s can name all records of old that become outdated. Earlier releases tagged none, and
// the ledger of a sink may not survive a new name.
func (s *Sink) takesLedger(old *Sink) bool {
	return s.Table || !old.Bounded || old.Tagged && old.Name == s.Name
}

// HasRewinds reports whether the record last already has the marks of the rewinds in the record next.
func HasRewinds(last, next []byte) bool {
	return agree(last, next, func(old, s *Sink) bool { return s.Rewinds == nil || reflect.DeepEqual(old.Rewinds, s.Rewinds) })
}

// Suffices reports whether queries can read new results with the record last, until the record next replaces it.
func Suffices(last, next []byte) bool {
	return agree(last, next, func(old, s *Sink) bool {
		return reflect.DeepEqual(old.Since, s.Since) && reflect.DeepEqual(old.Versions, s.Versions) && reflect.DeepEqual(old.Losses, s.Losses)
	})
}

// agree reports whether each sink of the record next agrees with its predecessor in last, or with the zero Sink.
func agree(last, next []byte, alike func(old, s *Sink) bool) bool {
	o, err := decode("", next)
	if err != nil {
		return true
	}
	before, err := decode("", last)
	if err != nil {
		before = None("")
	}
	return !slices.ContainsFunc(o.Sinks, func(s Sink) bool { return !alike(cmp.Or(before.predecessor(&s), &Sink{}), &s) })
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
	joined := !old.Tagged && old.Key == nil && old.Windows == "" // earlier releases knew no key behind a join
	keyed := s.Table || s.Key == nil || (sameKey || joined) && old.holds(s.Key, &s.Encoding)
	sameGrid := func(a, b string) bool { return a == b || a == "" || b == "" }
	readable := old.Unreadable == "" || s.Format == old.Format
	return readable && s.Table == old.Table && keyed && sameGrid(s.Grid, old.Grid) && sameGrid(s.WindowGrid, old.WindowGrid)
}
