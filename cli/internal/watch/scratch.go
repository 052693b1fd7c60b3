package watch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
)

// scanTimeout bounds the search for other clients' records. A topic too large for it is kept.
const scanTimeout = 10 * time.Second

// scratch is what one version of a pipeline has written to a temporary log of one node.
type scratch struct {
	client   *client.Client
	pipeline string
}

// Clear removes the positions, state and results of the stopped pipeline g, so that next starts from
// scratch. It returns the topics that keep results because they may hold other records too.
//
// A new log for each version would be simpler, but it would disconnect clients and lose the records
// that the user has produced to try the pipeline. So Clear removes only the pipeline's own data:
//
//  1. A topic that g, next or one of the other pipelines reads keeps its records.
//  2. So does a topic with a record from any other producer, even if a sink names it.
func Clear(ctx context.Context, c *client.Client, g, next *dsl.Graph, others ...*dsl.Graph) (kept []string, err error) {
	s := &scratch{client: c, pipeline: g.Name}
	errs := []error{s.deleteGroup(ctx)}
	for _, suffix := range topicname.Suffixes {
		errs = append(errs, s.deleteTopic(ctx, s.pipeline+suffix))
	}
	scan, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	written, err := s.sinkTopics(ctx, g)
	errs = append(errs, err)
	for _, topic := range written {
		switch filled, err := s.filled(ctx, topic); {
		case err != nil:
			errs = append(errs, err)
		case reads(g, topic) || slices.ContainsFunc(others, func(g *dsl.Graph) bool { return reads(g, topic) }) || !s.wroteAll(scan, filled):
			kept = append(kept, topic)
		case !reads(next, topic):
			errs = append(errs, s.empty(ctx, topic, filled))
		}
	}
	return kept, errors.Join(errs...)
}

// sinkTopics returns the topics that the sinks of g may have written.
func (s *scratch) sinkTopics(ctx context.Context, g *dsl.Graph) (topics []string, err error) {
	all, err := s.client.ListTopics(ctx)
	for _, t := range all {
		if slices.ContainsFunc(g.Nodes, func(n *dsl.Node) bool {
			return n.Kind == dsl.Sink && (n.Sink.Topic == t.Name || topicname.InFamily(t.Name, n.Sink.TopicPrefix))
		}) {
			topics = append(topics, t.Name)
		}
	}
	return topics, err
}

func reads(g *dsl.Graph, topic string) bool {
	return slices.ContainsFunc(g.Nodes, func(n *dsl.Node) bool {
		return n.Kind == dsl.Source && connector.LogTopics(n.Source).Has(topic)
	})
}

// extent is the offsets of a partition's records, from start up to but excluding end.
type extent struct {
	client.TopicPartition
	start, end int64
}

// filled returns the extents of a topic's partitions that have records.
func (s *scratch) filled(ctx context.Context, topic string) ([]extent, error) {
	t, err := s.client.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, ignore(err, client.ErrUnknownTopic)
	}
	all := logrange.Partitions(topic, len(t.Partitions))
	starts, ends, err := logrange.Bounds(ctx, s.client, client.HighWatermark, all...)
	var filled []extent
	for tp, end := range ends {
		if end > starts[tp] {
			filled = append(filled, extent{tp, starts[tp], end})
		}
	}
	return filled, err
}

// wroteAll reports whether every batch is known to come from the pipeline's transactions. It reads
// them, because DescribeProducers omits producers that are not idempotent.
func (s *scratch) wroteAll(ctx context.Context, filled []extent) bool {
	resp, err := kmsg.NewPtrListTransactionsRequest().RequestWith(ctx, s.client.Cluster())
	if err != nil {
		return false
	}
	own := map[int64]bool{}
	for _, t := range resp.TransactionStates {
		own[t.ProducerID] = strings.HasPrefix(t.TransactionalID, s.pipeline+"/")
	}
	return !slices.ContainsFunc(filled, func(e extent) bool { return !s.writtenBy(ctx, e, own) })
}

func (s *scratch) writtenBy(ctx context.Context, e extent, producers map[int64]bool) bool {
	fetcher := s.client.NewFetcher(client.FetcherOptions{})
	defer fetcher.Close()
	for cursor := fetcher.Open(e.TopicPartition, e.start); cursor.Position() < e.end; {
		_, fetched, err := fetcher.Next(ctx)
		if err != nil {
			return false
		}
		for _, batch := range fetched.Batches {
			if h, err := record.ParseHeader(batch); err != nil || !producers[h.ProducerID] {
				return false
			}
		}
	}
	return true
}

// empty trims a topic, which keeps its settings and its consumers. A compacted topic cannot be
// trimmed, so it is deleted, and the pipeline creates it again.
func (s *scratch) empty(ctx context.Context, topic string, filled []extent) error {
	configs, err := s.client.TopicConfigs(ctx, topic)
	if err != nil {
		return ignore(err, kerr.UnknownTopicOrPartition)
	}
	if configs["cleanup.policy"] == "compact" {
		return s.deleteTopic(ctx, topic)
	}
	if len(filled) == 0 {
		return nil
	}
	trim := kmsg.DeleteRecordsRequestTopic{Topic: topic}
	for _, e := range filled {
		trim.Partitions = append(trim.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: e.Partition, Offset: e.end})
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

func (s *scratch) deleteTopic(ctx context.Context, topic string) error {
	return ignore(s.client.DeleteTopics(ctx, topic), client.ErrUnknownTopic)
}

// deleteGroup deletes the group whose offsets are the pipeline's positions in topics.
func (s *scratch) deleteGroup(ctx context.Context) error {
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

func (s *scratch) tryDeleteGroup(ctx context.Context) error {
	if err := s.removeMembers(ctx); err != nil {
		return fmt.Errorf("leave group %s: %w", s.pipeline, err)
	}
	return s.client.DeleteGroup(ctx, s.pipeline)
}

// removeMembers empties the group. A worker is a static member, which stays after it has stopped.
func (s *scratch) removeMembers(ctx context.Context) error {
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
