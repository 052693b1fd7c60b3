package committed

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/columnar"
)

// This file decides at which offset a run continues in each partition of its source topics. The last epoch's record and
// the group's offsets usually agree, but a user can move the offsets, and retention can delete unread records.

// MovedOffsets is what a run does if the group's offsets were moved since the last epoch.
type MovedOffsets string

// The values of MovedOffsets.
const (
	// FollowOffsets continues at the moved offsets. After a rewind the state downstream would count
	// rows twice, so StatePolicy.Drop must allow discarding it.
	FollowOffsets MovedOffsets = ""
	// AcceptOffsets continues at the moved offsets, and keeps all state and watermarks.
	AcceptOffsets MovedOffsets = "accept"
	// UndoOffsets continues where the last epoch ended.
	UndoOffsets MovedOffsets = "undo"
)

// OffsetsMoved is returned, or wrapped by a *StateLossError, if a run cannot follow offsets that
// were moved since the last epoch. State reflects the epoch's offsets.
type OffsetsMoved struct {
	Group   string
	Epoch   map[string]int64 // "topic/partition" as the last epoch committed them
	Current map[string]int64
}

func (e *OffsetsMoved) Error() string {
	return e.describe() + "; run with --moved-offsets undo to continue after the last epoch, or with --moved-offsets accept to continue at these offsets"
}

func (e *OffsetsMoved) describe() string {
	var parts []string
	for _, tp := range slices.Sorted(maps.Keys(e.Epoch)) {
		if got, ok := e.Current[tp]; ok && got != e.Epoch[tp] {
			parts = append(parts, fmt.Sprintf("%s is at %d, the last epoch committed %d", tp, got, e.Epoch[tp]))
		}
	}
	return fmt.Sprintf("the offsets of group %s were moved: %s", e.Group, firstOf(parts))
}

// firstOf joins the first few of a list, which may name hundreds of partitions.
func firstOf(parts []string) string {
	const shown = 8
	if len(parts) > shown {
		return fmt.Sprintf("%s; and %d more", strings.Join(parts[:shown], "; "), len(parts)-shown)
	}
	return strings.Join(parts, "; ")
}

// ResumePolicy says what a run does if its source topics are not as the last epoch left them.
type ResumePolicy struct {
	AcceptGap bool
	Moved     MovedOffsets
}

// Resumption says where a run continues in the partitions of its source topics.
type Resumption struct {
	policy   ResumePolicy
	at       map[client.TopicPartition]SplitState
	adopted  []string          // see Recorded.adopted
	restored map[string]string // see Recorded.restored
	left     []string          // see Recorded.left
	Moved    *OffsetsMoved     // Current holds only the offsets that were moved
	Rewound  []*dsl.Node       // sources that read rows again, unless the user has accepted that
	Gaps     []Loss            // unread records that are gone, counted in offsets

	compacted []client.TopicPartition // the partitions with a gap in a rewoundRange
}

// Loss describes rows that a run continues without.
type Loss struct {
	Node *dsl.Node // the node that lacks the rows; the first source if that is unknown
	Rows int64     // 0 if unknown
	Text string    // describes the rows for the user
}

func textsOf(losses []Loss) (texts []string) {
	for _, l := range losses {
		texts = append(texts, l.Text)
	}
	return texts
}

// planResumption decides where each partition of the source topics continues.
func (l *Log) planResumption(ctx context.Context, s *RecoveryScan, policy ResumePolicy) (Resumption, error) {
	r := Resumption{policy: policy, at: map[client.TopicPartition]SplitState{}, Moved: &OffsetsMoved{l.plan.Graph.Name, s.Recorded.Epoch.Offsets, map[string]int64{}}}
	r.adopted, r.restored = s.Recorded.adopted, s.Recorded.restored
	r.left = s.Recorded.left
	if policy.Moved == FollowOffsets {
		if err := l.checkGroup(s); err != nil {
			return r, err
		}
	}
	for _, f := range l.plan.Sources {
		for _, tp := range s.partitionsOf(l.plan.SourceTopics(f.Head)) {
			start := s.starts[tp]
			if !l.scansPartition(s.Recorded.Layout, tp) {
				continue
			}
			offset, at, err := r.resume(s, f.Head, tp, l.readOnly || l.atLeastOnce)
			if err != nil {
				return r, err
			}
			if offset == sourceDecides {
				continue
			}
			if offset < start {
				r.Gaps, offset = append(r.Gaps, Loss{f.Head, start - offset, offsetRange(tp, offset, start)}), start
			}
			if err := l.scanRewound(ctx, s.Recorded, &r, f.Head, tp, offset); err != nil {
				return r, err
			}
			if at.Known || offset > 0 {
				at.Position = PositionOf(offset)
				r.at[tp] = at
			}
		}
	}
	if len(r.Gaps) > 0 && !policy.AcceptGap {
		return r, fmt.Errorf("%w: records that pipeline %s has not read are gone, removed by retention, compaction or DeleteRecords: %s; to keep its state and continue without them, run with --accept-gap",
			connectors.ErrOutOfRange, l.plan.Graph.Name, firstOf(textsOf(r.Gaps)))
	}
	return r, nil
}

// partitionsOf returns the partitions that the scan has found in the selected topics.
func (s *RecoveryScan) partitionsOf(topics topicname.Selection) (all []client.TopicPartition) {
	for _, topic := range s.Recorded.TopicsOf(topics) {
		for tp := (client.TopicPartition{Topic: topic}); ; tp.Partition++ {
			if _, exists := s.starts[tp]; !exists {
				break
			}
			all = append(all, tp)
		}
	}
	return all
}

// sourceDecides stands for the offset of a partition that begins at its source's configured start.
const sourceDecides = -1

// resume returns the offset at which a partition should continue, and the rest of its state.
func (r *Resumption) resume(s *RecoveryScan, source *dsl.Node, tp client.TopicPartition, mayBeAhead bool) (int64, SplitState, error) {
	at, recorded := s.Recorded.Epoch.Position(tp)
	last := s.Recorded.Epoch.Offsets[tp.String()]
	group, committed := s.offsets[tp]
	_, watermark, foreign := offsetmeta.Parse(group.Metadata)
	if !recorded && foreign != nil && r.policy.Moved == UndoOffsets {
		committed = false
	}
	if group.Offset == last || mayBeAhead {
		at.Hold = sinkwatermark.HoldIn(group.Metadata)
	}
	switch {
	case !recorded && !committed && !s.Recorded.knows(tp) && s.Recorded.knows(client.TopicPartition{Topic: tp.Topic}):
		return 0, SplitState{Watermark: columnar.MinTime}, nil // the partition was added since the last epoch
	case !recorded && !committed:
		return sourceDecides, at, nil
	case !recorded, committed && foreign == nil && mayBeAhead:
		at.Watermark = watermark // the offset may belong to another epoch than the record
		return group.Offset, at, nil
	case !committed || group.Offset == last:
		return last, at, nil
	}
	r.Moved.Current[tp.String()] = group.Offset
	switch policy := r.policy.Moved; {
	case policy == UndoOffsets:
		return last, at, nil
	case policy == AcceptOffsets:
	case foreign == nil: // an epoch and not a user has committed this offset, as after a restore
		return 0, at, r.Moved
	case group.Offset < last:
		r.Rewound, at.Watermark = append(r.Rewound, source), columnar.MinTime
	}
	return group.Offset, at, nil
}

// Offset returns the offset at which a partition continues, or 0 if its source decides that.
func (r *Resumption) Offset(tp client.TopicPartition) int64 {
	offset, _ := r.at[tp].Offset()
	return offset
}

// ReadsAllAgain reports whether all partitions of some sources were moved back to where the pipeline began.
func (r *Resumption) ReadsAllAgain(log *Recorded, sources []*dsl.Node, p *plan.Plan) bool {
	for _, n := range sources {
		for tp := range log.Epoch.OffsetsIn(p.SourceTopics(n)) {
			if r.Offset(tp) > log.Epoch.Origins[tp.String()].First {
				return false
			}
		}
	}
	return !slices.ContainsFunc(sources, func(n *dsl.Node) bool { return p.SourceTopics(n) == "" && !n.Source.Whole })
}

// DescribeMoves returns how the offsets were moved, in words.
func (r *Resumption) DescribeMoves() string { return r.Moved.describe() }

// Report warns about rows that the run skips or reads again.
func (r *Resumption) Report(logger *slog.Logger) {
	r.ReportMoved(logger)
	if len(r.Gaps) > 0 {
		logger.Warn("continuing without unread records that are gone: " + firstOf(textsOf(r.Gaps)))
	}
}

// ReportMoved is Report without the gaps.
func (r *Resumption) ReportMoved(logger *slog.Logger) {
	for _, topic := range r.adopted {
		if gap := r.restored[topic]; gap != "" {
			logger.Warn(gap + "; continuing with the new records")
			continue
		}
		logger.Warn(fmt.Sprintf("topic %s was deleted and created again; continuing with the records of the new topic, and without any of the old one that were unread", topic))
	}
	if r.left != nil {
		logger.Warn("topics were deleted, hidden by ACLs or left out by an edit; their rows stay counted, and any that were unread are missing: " + firstOf(r.left))
	}
	switch {
	case len(r.Moved.Current) == 0:
	case r.policy.Moved == UndoOffsets:
		logger.Warn(r.Moved.describe() + "; setting them back")
	default:
		logger.Warn(r.Moved.describe() + "; continuing there")
	}
}
