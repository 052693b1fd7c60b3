package clusterctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/placement"
)

// Targets returns the nodes of a cluster as a plan sees them: a retiring node keeps nothing.
func Targets(s *clusterapi.Status) []placement.Node {
	var nodes []placement.Node
	for _, n := range s.Nodes {
		if n.Stays() {
			nodes = append(nodes, placement.Node{ID: n.ID, Rack: n.Rack, Down: n.State != clusterapi.Up})
		}
	}
	return nodes
}

// Metadata returns the brokers and the topics that the user may describe, all in order.
func (c *Client) Metadata(ctx context.Context) (*kmsg.MetadataResponse, error) {
	m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	m.Topics = slices.DeleteFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.Topic == nil })
	slices.SortFunc(m.Brokers, func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	slices.SortFunc(m.Topics, func(a, b kmsg.MetadataResponseTopic) int { return cmp.Compare(*a.Topic, *b.Topic) })
	for _, t := range m.Topics {
		slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	}
	return m, nil
}

// Partitions returns the replicas of every partition that the user may describe.
func (c *Client) Partitions(ctx context.Context) ([]placement.Partition, error) {
	m, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	var all []placement.Partition
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			all = append(all, placement.Partition{Topic: *t.Topic, Index: p.Partition, Replicas: p.Replicas})
		}
	}
	return all, nil
}

// Sizes holds the bytes of replicas, by node and partition.
type Sizes map[int32]map[client.TopicPartition]int64

// Sizes asks every node that is up for the sizes of its replicas. Sizes only inform the user,
// so a node that does not answer is left out.
func (c *Client) Sizes(ctx context.Context, s *clusterapi.Status) Sizes {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	all := Sizes{}
	var asking sync.WaitGroup
	for _, n := range s.Nodes {
		if n.State != clusterapi.Up {
			continue
		}
		sizes := map[client.TopicPartition]int64{}
		all[n.ID] = sizes
		asking.Go(func() {
			resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, c.cluster.Broker(n.ID))
			if err != nil {
				return
			}
			for _, dir := range resp.Dirs {
				for _, t := range dir.Topics {
					for _, p := range t.Partitions {
						sizes[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Size
					}
				}
			}
		})
	}
	asking.Wait()
	return all
}

// Missing returns the bytes by which the replicas on nodes fall short of the partition's largest.
func (s Sizes) Missing(p client.TopicPartition, nodes []int32) (bytes int64) {
	var largest int64
	for _, sizes := range s {
		largest = max(largest, sizes[p])
	}
	for _, node := range nodes {
		bytes += largest - s[node][p]
	}
	return bytes
}

// Elect makes the preferred replica the leader of each partition or, if unclean, the best live
// replica the leader of those that have none. Nil means all partitions. It returns how many
// leaders have changed, also with an error.
func (c *Client) Elect(ctx context.Context, unclean bool, partitions []client.TopicPartition) (elected int, err error) {
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = changeTimeoutMs
	if unclean {
		req.ElectionType = 1
	}
	for i, p := range partitions {
		if i == 0 || p.Topic != partitions[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p.Partition)
	}
	resp, err := req.RequestWith(ctx, c.brokers[c.current])
	if err != nil {
		return 0, err
	}
	var failed failures
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				elected++
			} else if p.ErrorCode != kerr.ElectionNotNeeded.Code {
				failed.add(t.Topic, p.Partition, responseError(p.ErrorCode, p.ErrorMessage))
			}
		}
	}
	return elected, cmp.Or(failed.err(), kerr.ErrorForCode(resp.ErrorCode))
}

// failures sums up the errors of a request's partitions, of which thousands can fail alike.
type failures struct {
	first error
	count int
}

func (f *failures) add(topic string, partition int32, err error) {
	f.count++
	if f.first == nil {
		f.first = fmt.Errorf("%s/%d: %w", topic, partition, err)
	}
}

func (f *failures) err() error {
	if f.count > 1 {
		return fmt.Errorf("%d partitions failed, first %w", f.count, f.first)
	}
	return f.first
}
