package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Producers use a new partition at once, and its split starts at the committed watermark of the other splits. So a
// watermark that was reached after the partition was added must not be committed. An epoch therefore counts its topics'
// partitions after it has read its rows, and before it commits. If a topic has grown, the epoch is aborted, and runs
// again with the new partitions. A new topic that a pattern matches is treated alike. Likewise, a lookup must not
// commit a result without the rows that its table has in a new partition.
//
// A pipeline without input rarely commits, so it rarely pays for this check.

// discovery is what an execution knows of its sources' splits.
type discovery struct {
	listedAt  time.Time // when all splits were last listed
	confirmed Splits    // the splits of the sources whose partitions are counted before each commit
}

// newDiscovery returns the discovery of an execution that has listed its splits.
func newDiscovery(p *plan.Plan, listed Splits) discovery {
	d := discovery{listedAt: time.Now(), confirmed: Splits{}}
	usesTime := func(n *dsl.Node) bool { return n.EventTime != nil || n.Op != nil && n.Op.ReadsClock }
	timed := slices.ContainsFunc(p.Graph.Nodes, usesTime)
	for n, splits := range listed {
		if (timed || p.IsLookedUp(n)) && p.SourceTopics(n) != "" && !plan.HasIntake(n) && !n.Source.Bounded {
			d.confirmed[n] = splits
		}
	}
	return d
}

// confirmPartitions returns errSplitsChanged if the open epoch must not commit, because a source has new partitions.
func (s *Shard) confirmPartitions(ctx context.Context) error {
	for n, known := range s.discovery.confirmed {
		switch grown, err := s.hasGrown(ctx, n, known); {
		case err != nil:
			return fmt.Errorf("source %s: look for new partitions: %w", n.Name, err)
		case grown && s.AtLeastOnce: // an abort would repeat the epoch's results, so list the splits after its commit
			s.discovery.listedAt = time.Time{}
		case grown:
			return errSplitsChanged
		}
	}
	return nil
}

// hasGrown reports whether the source of a topic has more splits than are known. For several topics, any other splits count,
// since one topic can come while another goes.
func (s *Shard) hasGrown(ctx context.Context, source *dsl.Node, known []connectors.Split) (bool, error) {
	topics := s.Plan.SourceTopics(source)
	if topics.IsSeveral() {
		splits, err := s.Sources[source].Splits(ctx)
		return !slices.Equal(splits, known), err
	}
	t, err := s.Client.DescribeTopic(ctx, string(topics))
	if errors.Is(err, client.ErrUnknownTopic) { // the source's readers report the missing topic
		return false, nil
	}
	if err != nil || len(t.Partitions) <= len(known) {
		return false, err
	}
	splits, err := s.Sources[source].Splits(ctx) // a program's own source can leave partitions out
	return len(splits) > len(known), err
}

// topicHasLeft reports whether a failure can be due to a topic that a pattern no longer matches. Each request that names
// such a topic fails in its own way, so it lists the topics again.
func (s *Shard) topicHasLeft(ctx context.Context, cause error) bool {
	if !s.Plan.HasPatterns() || errors.Is(cause, errSplitsChanged) || errors.Is(cause, committed.ErrTopicsChanged) || s.stopped(ctx) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, committed.LookUpTimeout)
	defer cancel()
	_, err := s.Discover(ctx)
	return errors.Is(err, committed.ErrTopicsChanged)
}
