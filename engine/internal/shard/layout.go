package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// A layout assigns input partitions and state partitions to shards. This file makes new layouts, and checks that a
// shard can run the layout that it finds.

// refusalLasts is how long a pipeline stays in one shard after the log has refused the topics or transactional IDs of
// several shards.
const refusalLasts = 30 * time.Second

// oneLine puts the ACL commands in an error on one line, since the logger would escape the line breaks.
var oneLine = strings.NewReplacer("with\n  ", "with: ", "\n  ", " && ")

// NextLayout returns a layout of several shards if the group wants it and it is possible now, or else nil. The shard
// must be running the whole pipeline, and must have finished any rebuild. NextLayout fails only if a retry may succeed.
func (s *Shard) NextLayout(ctx context.Context) (*layout.Layout, error) {
	if s.group == nil || s.AtLeastOnce || s.Distributed() || s.Unfinished() || s.Last.Operators.EndFlush || s.Last.Sinks.HasLedgers || time.Since(s.cuts.refused) < refusalLasts {
		return nil, nil
	}
	shards, version := s.group.Wanted()
	if shards <= 1 || version != s.Version {
		return nil, nil
	}
	next := &layout.Layout{Shards: shards, Version: s.Version, Shape: s.Shape, State: layout.Place(s.Plan.Graph.Options.StatePartitions, shards)}
	next.Traffic = committed.TrafficOf(s.Plan)
	err := s.prepareDistributed(ctx, next)
	if err == nil {
		s.cuts.refusal = ""
		return next, nil
	}
	if retriable(err) && !is[*access.RightsMissing](err) || ctx.Err() != nil {
		return nil, err
	}
	s.cuts.refused = time.Now()
	s.warnOfOneWorker(err)
	return nil, nil
}

// warnOfOneWorker logs why the pipeline cannot have several shards, unless that was the last reason too.
func (s *Shard) warnOfOneWorker(err error) {
	if err.Error() != s.cuts.refusal {
		s.cuts.refusal = err.Error()
		s.Logger.Warn("one worker runs the whole pipeline, because " + oneLine.Replace(s.cuts.refusal))
	}
}

// prepareDistributed makes sure that the shards of a layout can use their topics and transactional IDs.
func (s *Shard) prepareDistributed(ctx context.Context, next *layout.Layout) error {
	needs := s.Rights.distributedNeeds(next.Shards)
	err := s.Rights.check(ctx, needs)
	if err == nil {
		err = s.Log.PrepareDistributed(ctx, next)
	}
	if err == nil {
		err = s.initShardIDs(ctx, max(s.cuts.allowedShards, 1), next.Shards) // to see that they are allowed
	}
	if err == nil {
		s.cuts.allowedShards = max(s.cuts.allowedShards, next.Shards)
	}
	return s.Rights.explain(ctx, needs, err)
}

// initShardIDs initializes the transactional IDs of the shards in [from, shards), which fences any worker that uses
// them.
func (s *Shard) initShardIDs(ctx context.Context, from, shards int) error {
	errs := make([]error, shards)
	var tries sync.WaitGroup
	for shard := from; shard < shards; shard++ {
		tries.Go(func() {
			w := s.newProducer(s.shardID(shard))
			errs[shard] = errors.Join(w.Init(ctx), w.Close())
		})
	}
	tries.Wait()
	return cmp.Or(errs...)
}

// CommitLayout divides the splits among the shards of a layout, and commits it. The shard must take over again.
//
// The commit records where every split begins. So a new split starts at the least watermark of all shards, and no shard
// has to know another shard's splits.
func (s *Shard) CommitLayout(ctx context.Context, next *layout.Layout) error {
	listed, err := s.Discover(ctx)
	if err != nil {
		return err
	}
	splits, err := s.splitStarts(ctx, listed)
	if err != nil {
		return err
	}
	acks, turn := &dataflow.Acks{}, 0
	next.Input = map[string][]int32{}
	for _, f := range s.Plan.Sources {
		for _, at := range splits[f.Head] {
			if at.Finished != 0 {
				continue // a finished split is already recorded, and there can be thousands
			}
			acks.Splits = append(acks.Splits, dataflow.SplitReport{Node: f.Head, Split: at.Split, Position: at.From, Watermark: at.Watermark, Hold: at.Hold})
			topic := logrange.OfSplit(s.Plan.SourceTopics(f.Head), at.ID, at.Partition).Topic
			if !plan.InShardZero(f.Head) && topic != "" {
				next.Input[topic] = append(next.Input[topic], int32(turn%next.Shards))
				turn++
			}
		}
	}
	s.Last.ChangeLayout(next)
	s.Commits.Begin()
	if err = s.Commits.Commit(ctx, commit.Epoch{Kind: commit.StateOnly, Acks: acks}); err == nil {
		s.Logger.Info("the pipeline is distributed", "shards", next.Shards)
	}
	return err
}

// RecordSingleShard makes the next epoch record that the pipeline has one shard, if the layout still says otherwise.
func (s *Shard) RecordSingleShard() {
	of := s.Last.Layout
	if shards, _ := s.group.Wanted(); of != nil && shards <= 1 && (of.Shards > 1 || of.Version != s.Version) {
		s.Last.ChangeLayout(&layout.Layout{Shards: 1, Version: s.Version})
	}
}

// ownSplits returns the splits that the layout assigns to this shard. If the layout assigns a split to no shard,
// ownSplits requests a cut and stops the reading until then.
func (s *Shard) ownSplits(listed Splits) Splits {
	if !s.Distributed() {
		return listed
	}
	own := Splits{}
	for n, splits := range listed {
		own[n] = slices.DeleteFunc(slices.Clone(splits), func(split connectors.Split) bool {
			reader := s.readerOf(n, split)
			if reader < 0 { // a new split: no watermark may advance without it
				s.cuts.needed, s.cuts.readsNothing = true, true
			}
			return reader != s.Index
		})
	}
	return own
}

// readerOf returns the shard that reads a split, or -1 if the split is newer than the layout.
func (s *Shard) readerOf(source *dsl.Node, split connectors.Split) int {
	topics := s.Plan.SourceTopics(source)
	switch tp := logrange.OfSplit(topics, split.ID, split.Partition); {
	case topics.Matches(tp.Topic) && s.Last.Layout.Input[tp.Topic] == nil:
	case !plan.InShardZero(source):
		return s.Last.Layout.Reader(tp.Topic, tp.Partition)
	case s.Last.Positions.At(source, split.ID).Known:
		return 0
	}
	return -1
}

func (s *Shard) checkTransactional() error {
	if !s.AtLeastOnce {
		return nil
	}
	return fmt.Errorf("pipeline %s is distributed, and its shards need their transactions: run it without --at-least-once until it stops cleanly", s.Plan.Graph.Name)
}

// RewoundError returns the error of a pipeline whose offsets were moved back while it was distributed.
func RewoundError(pipeline string, found *committed.RecoveryScan) error {
	return fmt.Errorf("pipeline %s was not stopped cleanly while it was distributed, and can drop state to read rows again only after a clean stop: %w", pipeline, found.Resume.Moved)
}

// CheckLayout fails if this worker cannot run a shard of the layout that a take-over has found.
func (s *Shard) CheckLayout(found *committed.RecoveryScan) error {
	if err := s.checkTransactional(); err != nil {
		return err
	}
	if len(found.Resume.Rewound) > 0 {
		return RewoundError(s.Plan.Graph.Name, found)
	}
	if found.AwaitsCut() {
		s.cuts.needed, s.cuts.readsNothing = true, true
	}
	if len(found.Resume.Gaps) > 0 { // see committed.Epoch.LoseUnread
		s.cuts.needed = true
	}
	// Tables may have a backlog now. A lookup waits for its table to load only at the start of a layout, where all
	// shards wait together.
	if found.Recorded.Epoch.Lockstep != nil && slices.ContainsFunc(s.Plan.Stages, func(f *plan.Fragment) bool { return f.Head.Op.Lookup }) {
		s.cuts.needed = true
	}
	return nil
}
