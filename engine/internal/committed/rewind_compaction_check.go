package committed

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
)

// rewoundPrefix begins the keys of the side records TOPIC/PARTITION, each a rewoundRange.
const rewoundPrefix = "rewound//"

// ErrCompacted ends an epoch that may lack records which a rewind has relied on. A take-over then names the gap.
var ErrCompacted = errors.New("records were removed since the rewind")

// rewoundRange is the offsets [From, Until) of a partition, which a rewind has assumed to be complete. The log can
// compact this range before the workers have read it again, and a fetch does not fail at a hole. So before an epoch
// commits, it checks the part of the range that it has read. A recovery scan checks the rest.
type rewoundRange struct {
	TopicID string `json:"topic_id,omitempty"`
	From    int64  `json:"from"`
	Until   int64  `json:"until"`
	// Uncompacted is set if the topic's cleanup.policy had no compaction at the rewind. The range is then checked only
	// once the policy has compaction.
	Uncompacted bool `json:"uncompacted,omitempty"`
	// Accepted is set once a run has recorded the loss. Another rewind can end that loss, and so clears Accepted too.
	Accepted bool `json:"accepted,omitempty"`
}

func rewoundKey(tp client.TopicPartition) string { return rewoundPrefix + tp.String() }

// ExpectComplete makes the next epoch record that a rewind has found only these holes before the offset until.
// If the workers have not caught up with an earlier rewind, the rest of its range is still expected.
func (rw *Rewinds) ExpectComplete(tp client.TopicPartition, holes Holes, until int64) {
	r := rewoundRange{TopicID: rw.topics.ids[tp.Topic], From: holes.End, Until: until, Uncompacted: !holes.Possible}
	var earlier rewoundRange
	if rw.side.read(rewoundKey(tp), &earlier) && earlier.TopicID == r.TopicID {
		r.From, r.Until = max(r.From, earlier.From), max(r.Until, earlier.Until)
		r.Uncompacted = r.Uncompacted && earlier.Uncompacted
	}
	rw.side.set(rewoundKey(tp), r)
}

// CheckRewound returns ErrCompacted if a split has passed a new hole between the last epoch and position. If the last
// epoch has already read past the partition's rewoundRange, it makes the next epoch delete that range.
func (l *Log) CheckRewound(ctx context.Context, last *Epoch, source *dsl.Node, split string, position []byte) error {
	tp, isTopic := last.Topics.splits[SplitKey{source.Name, split}]
	var r rewoundRange
	if !isTopic || !last.side.read(rewoundKey(tp), &r) {
		return nil
	}
	from, known := last.Positions.At(source, split).Offset()
	if !known || from >= r.Until || r.TopicID != last.Topics.ids[tp.Topic] {
		last.side.set(rewoundKey(tp), nil)
		return nil
	}
	until, err := topicOffset(position)
	if err != nil {
		return err
	}
	holes, err := l.newHoles(ctx, source, tp, r, from, until)
	if holes.End > 0 || errors.Is(err, kerr.OffsetOutOfRange) {
		return fmt.Errorf("%s: %w", tp, ErrCompacted)
	}
	return err
}

// scanRewound adds a gap to a resumption if a partition has new holes from an offset on.
func (l *Log) scanRewound(ctx context.Context, log *Recorded, resume *Resumption, source *dsl.Node, tp client.TopicPartition, from int64) error {
	var r rewoundRange
	if !log.sideRecord(rewoundKey(tp), &r) || r.TopicID != log.sourceTopics[tp.Topic] {
		return nil
	}
	holes, err := l.newHoles(ctx, source, tp, r, from, r.Until)
	if holes.End > 0 {
		text := fmt.Sprintf("some of the %s, compacted since the rewind", offsetRange(tp, max(from, r.From), holes.End))
		resume.Gaps = append(resume.Gaps, Loss{Node: source, Text: text})
		resume.compacted = append(resume.compacted, tp)
	}
	if errors.Is(err, kerr.OffsetOutOfRange) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil // the source's reader explains these
	}
	return err
}

// newHoles returns the holes that need --accept-gap in the offsets [from, until) of a range.
func (l *Log) newHoles(ctx context.Context, source *dsl.Node, tp client.TopicPartition, r rewoundRange, from, until int64) (Holes, error) {
	from, until = max(from, r.From), min(until, r.Until)
	if from >= until || r.Accepted || !l.plan.NeedsReplacedRecords(source) {
		return Holes{}, nil
	}
	search := l.readHoles
	if r.Uncompacted {
		search = l.Compacted
	}
	holes, err := search(ctx, tp, from, until)
	if err != nil {
		return holes, fmt.Errorf("%w: %w", connectors.ErrTransient, err)
	}
	return holes, nil
}

// acceptHoles makes the next epoch record that the user has accepted the holes that a recovery scan has found.
func (rw *Rewinds) acceptHoles(resume *Resumption) {
	for _, tp := range resume.compacted {
		var r rewoundRange
		if rw.side.read(rewoundKey(tp), &r) {
			r.Accepted = true
			rw.side.set(rewoundKey(tp), r)
		}
	}
}
