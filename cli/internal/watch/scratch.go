package watch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
)

// Scratch is what one version of a pipeline writes to a temporary log of one node.
//
// A new log for each version would be simpler, but it would disconnect clients and lose the records
// that the user has produced to try the pipeline. So Clear removes only the pipeline's own data.
//
// Invariants:
//  1. A topic that this version or the next one reads keeps its records.
//  2. So does a topic that had records before this version started, even if a sink names it.
type Scratch struct {
	client   *client.Client
	pipeline string
	outputs  []string // the sinks' topics that Clear empties

	// Kept lists the sinks' topics that Clear leaves alone.
	Kept []string
}

// NewScratch notes which topics hold nothing but g's results. Call it before g runs.
func NewScratch(ctx context.Context, c *client.Client, g *dsl.Graph) (*Scratch, error) {
	s := &Scratch{client: c, pipeline: g.Name}
	for _, n := range g.Nodes {
		if n.Kind != dsl.Sink || n.Sink.Topic == "" || slices.Contains(s.Kept, n.Sink.Topic) {
			continue
		}
		filled, err := s.filled(ctx, n.Sink.Topic)
		switch {
		case err != nil:
			return nil, err
		case len(filled) > 0 || reads(g, n.Sink.Topic):
			s.Kept = append(s.Kept, n.Sink.Topic)
		default:
			s.outputs = append(s.outputs, n.Sink.Topic)
		}
	}
	return s, nil
}

// Clear removes the stopped pipeline's positions, state and results, so that next starts from scratch.
func (s *Scratch) Clear(ctx context.Context, next *dsl.Graph) error {
	errs := []error{
		s.deleteGroup(ctx),
		s.deleteTopic(ctx, s.pipeline+topicname.SplitsSuffix),
		s.deleteTopic(ctx, s.pipeline+topicname.ChangelogSuffix),
	}
	for _, topic := range s.outputs {
		if !reads(next, topic) {
			errs = append(errs, s.empty(ctx, topic))
		}
	}
	return errors.Join(errs...)
}

func reads(g *dsl.Graph, topic string) bool {
	return slices.ContainsFunc(g.Nodes, func(n *dsl.Node) bool {
		return n.Kind == dsl.Source && connectors.LogTopic(n.Source) == topic
	})
}

// filled returns the end offsets of a topic's partitions that have records.
func (s *Scratch) filled(ctx context.Context, topic string) (map[client.TopicPartition]int64, error) {
	t, err := s.client.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, ignore(err, client.ErrUnknownTopic)
	}
	var all []client.TopicPartition
	for i := range t.Partitions {
		all = append(all, client.TopicPartition{Topic: topic, Partition: int32(i)})
	}
	starts, err := s.client.ListOffsets(ctx, client.Earliest, all...)
	if err != nil {
		return nil, err
	}
	ends, err := s.client.ListOffsets(ctx, client.HighWatermark, all...)
	maps.DeleteFunc(ends, func(tp client.TopicPartition, end int64) bool { return end == starts[tp] })
	return ends, err
}

// empty trims a topic, which keeps its settings and its consumers. A compacted topic cannot be
// trimmed, so it is deleted, and the pipeline creates it again.
func (s *Scratch) empty(ctx context.Context, topic string) error {
	configs, err := s.client.TopicConfigs(ctx, topic)
	if err != nil {
		return ignore(err, kerr.UnknownTopicOrPartition)
	}
	if configs["cleanup.policy"] == "compact" {
		return s.deleteTopic(ctx, topic)
	}
	ends, err := s.filled(ctx, topic)
	if err != nil || len(ends) == 0 {
		return err
	}
	trim := kmsg.DeleteRecordsRequestTopic{Topic: topic}
	for tp, end := range ends {
		trim.Partitions = append(trim.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: tp.Partition, Offset: end})
	}
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = append(req.Topics, trim)
	resp, err := req.RequestWith(ctx, s.client.Cluster())
	if err != nil {
		return fmt.Errorf("trim %s: %w", topic, err)
	}
	for _, p := range resp.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			return fmt.Errorf("trim %s/%d: %w", topic, p.Partition, err)
		}
	}
	return nil
}

func (s *Scratch) deleteTopic(ctx context.Context, topic string) error {
	return ignore(s.client.DeleteTopics(ctx, topic), client.ErrUnknownTopic)
}

// deleteGroup deletes the group whose offsets are the pipeline's positions in topics.
func (s *Scratch) deleteGroup(ctx context.Context) error {
	// Unlike the requests below, this waits for the coordinator and for the last epoch's markers.
	if _, err := s.client.FetchOffsets(ctx, s.pipeline, true); err != nil {
		return err
	}
	for {
		// A group that was just joined counts as not empty until its initial rebalance delay is over.
		err := s.tryDeleteGroup(ctx)
		if !errors.Is(err, kerr.NonEmptyGroup) || wait.For(ctx, pollEvery) != nil {
			return err
		}
	}
}

func (s *Scratch) tryDeleteGroup(ctx context.Context) error {
	if err := s.removeMembers(ctx); err != nil {
		return fmt.Errorf("leave group %s: %w", s.pipeline, err)
	}
	req := kmsg.DeleteGroupsRequest{Groups: []string{s.pipeline}}
	resp, err := req.RequestWith(ctx, s.client.Cluster())
	if err == nil {
		err = ignore(kerr.ErrorForCode(resp.Groups[0].ErrorCode), kerr.GroupIDNotFound)
	}
	if err != nil {
		return fmt.Errorf("delete group %s: %w", s.pipeline, err)
	}
	return nil
}

// removeMembers empties the group. A worker is a static member, which stays after it has stopped.
func (s *Scratch) removeMembers(ctx context.Context) error {
	describe := kmsg.DescribeGroupsRequest{Groups: []string{s.pipeline}}
	resp, err := describe.RequestWith(ctx, s.client.Cluster())
	if err != nil {
		return err
	}
	leave := kmsg.LeaveGroupRequest{Group: s.pipeline}
	for _, m := range resp.Groups[0].Members {
		leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID, InstanceID: m.InstanceID})
	}
	_, err = leave.RequestWith(ctx, s.client.Cluster()) // a member that stays fails the deletion
	return err
}

func ignore(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}
