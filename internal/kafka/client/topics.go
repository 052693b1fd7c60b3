package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// createTimeoutMs is how long the controller may take to create a topic.
const createTimeoutMs = 15_000

// TopicSpec is a topic that must exist.
type TopicSpec struct {
	Name              string
	Partitions        int32 // 0: the broker's default; an existing topic may have more
	ReplicationFactor int16 // 0: the broker's default
	Configs           map[string]string
	// Tuning holds optional configs. Managed services control or cap some, and EnsureTopics
	// then uses the closest values that the cluster accepts; see FitTopic.
	Tuning map[string]string
}

// EnsureTopics creates the topics that are missing, checks that those that
// exist have enough partitions (their configuration is left alone), and returns once
// every partition has a leader and every broker knows the topics.
func (c *Client) EnsureTopics(ctx context.Context, specs ...TopicSpec) error {
	names := make([]string, len(specs))
	for i, spec := range specs {
		if err := c.ensureTopic(ctx, spec); err != nil {
			return err
		}
		names[i] = spec.Name
	}
	return c.awaitBrokers(ctx, names)
}

// propagationTimeout is how long a new topic may take to reach all brokers, which takes
// seconds on a busy cluster.
const propagationTimeout = 30 * time.Second

// awaitBrokers waits up to propagationTimeout until every broker knows the topics. Any client's
// next request may go to any broker, and a lagging one would report an unknown topic.
func (c *Client) awaitBrokers(ctx context.Context, names []string) error {
	resp, err := c.fetchMetadata(ctx, names...)
	if err != nil || len(resp.Brokers) < 2 {
		return nil // the next request will report an unreachable broker
	}
	waiting, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	var brokers sync.WaitGroup
	for _, broker := range resp.Brokers {
		brokers.Go(func() {
			for b := (backoff{}); !c.brokerKnows(waiting, broker.NodeID, names) && b.wait(waiting) == nil; {
			}
		})
	}
	brokers.Wait()
	return context.Cause(ctx)
}

// brokerKnows reports whether a broker knows the topics. An unreachable broker counts
// as knowing them, since it catches up before it serves again.
func (c *Client) brokerKnows(ctx context.Context, id int32, names []string) bool {
	resp, err := topicsRequest(names).RequestWith(ctx, c.cluster.Broker(id))
	return err != nil || !slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode == kerr.UnknownTopicOrPartition.Code
	})
}

func (c *Client) ensureTopic(ctx context.Context, spec TopicSpec) error {
	created := false
	for b := (backoff{}); ; {
		t, err := c.DescribeTopic(ctx, spec.Name)
		switch {
		case err == nil && len(t.Partitions) < int(spec.Partitions):
			return fmt.Errorf("topic %s has %d partitions, but %d are needed; delete it, or change what needs it", spec.Name, len(t.Partitions), spec.Partitions)
		case err == nil && t.hasLeaders():
			c.meta.put(t)
			return nil
		case errors.Is(err, ErrUnknownTopic) && !created:
			err = c.createTuned(ctx, spec)
			if err != nil && !errors.Is(err, ErrTopicExists) && !errors.Is(err, ErrRetriable) {
				return err
			}
			created = err == nil
			if created {
				continue // usually visible immediately
			}
		case err != nil && !errors.Is(err, ErrUnknownTopic) && !errors.Is(err, ErrRetriable):
			return err
		}
		if err := b.wait(ctx); err != nil {
			return fmt.Errorf("wait for topic %s to have leaders: %w", spec.Name, err)
		}
	}
}

// hasLeaders reports whether every partition has a leader.
func (t *Topic) hasLeaders() bool {
	return len(t.Partitions) > 0 && !slices.ContainsFunc(t.Partitions, func(p Partition) bool { return p.Leader < 0 })
}

// CreateTopics creates topics in one request. It returns the first failure, such as
// ErrTopicExists; the other topics may have been created.
func (c *Client) CreateTopics(ctx context.Context, specs ...TopicSpec) error {
	_, err := c.createTopics(ctx, false, specs...)
	return err
}

func (c *Client) createTopics(ctx context.Context, validateOnly bool, specs ...TopicSpec) ([]kmsg.CreateTopicsResponseTopic, error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.ValidateOnly = createTimeoutMs, validateOnly
	for _, spec := range specs {
		req.Topics = append(req.Topics, spec.wire())
	}
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return nil, fmt.Errorf("create topics: %w", err)
	}
	for _, t := range resp.Topics {
		if t.ErrorCode == kerr.TopicAlreadyExists.Code {
			return nil, fmt.Errorf("create topic %s: %w", t.Topic, ErrTopicExists)
		}
		if err := brokerError(t.ErrorCode, t.ErrorMessage, "create topic %s", t.Topic); err != nil {
			return nil, err
		}
	}
	return resp.Topics, nil
}

func (s TopicSpec) wire() kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = s.Name
	t.NumPartitions = cmp.Or(s.Partitions, -1)
	t.ReplicationFactor = cmp.Or(s.ReplicationFactor, -1)
	for _, configs := range []map[string]string{s.Configs, s.Tuning} {
		for k, v := range configs {
			cfg := kmsg.NewCreateTopicsRequestTopicConfig()
			cfg.Name, cfg.Value = k, kmsg.StringPtr(v)
			t.Configs = append(t.Configs, cfg)
		}
	}
	return t
}

// GrowTopic adds partitions to a topic until it has the given number, and returns as EnsureTopics does.
func (c *Client) GrowTopic(ctx context.Context, name string, partitions int32) error {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis, req.Topics = createTimeoutMs, []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: partitions}}
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return fmt.Errorf("add partitions to topic %s: %w", name, err)
	}
	for _, t := range resp.Topics {
		if err := brokerError(t.ErrorCode, t.ErrorMessage, "add partitions to topic %s", name); err != nil {
			return err
		}
	}
	for b := (backoff{}); ; {
		if t, err := c.DescribeTopic(ctx, name); err == nil && len(t.Partitions) >= int(partitions) {
			return c.EnsureTopics(ctx, TopicSpec{Name: name})
		}
		if err := b.wait(ctx); err != nil {
			return fmt.Errorf("wait for the new partitions of topic %s: %w", name, err)
		}
	}
}

// DeleteTopics deletes topics; ErrUnknownTopic for one that does not exist.
func (c *Client) DeleteTopics(ctx context.Context, names ...string) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = createTimeoutMs
	req.TopicNames = names
	for _, n := range names {
		t := kmsg.NewDeleteTopicsRequestTopic()
		t.Topic = kmsg.StringPtr(n)
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	c.meta.forget(names...)
	for _, t := range resp.Topics {
		name := "?"
		if t.Topic != nil {
			name = *t.Topic
		}
		if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			return fmt.Errorf("delete topic %s: %w", name, ErrUnknownTopic)
		}
		if err := brokerError(t.ErrorCode, t.ErrorMessage, "delete topic %s", name); err != nil {
			return err
		}
	}
	return nil
}

// TopicConfigs asks for a topic's configuration as text; sensitive values are
// absent.
func (c *Client) TopicConfigs(ctx context.Context, name string) (map[string]string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, name
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return nil, fmt.Errorf("describe the configuration of topic %s: %w", name, err)
	}
	configs := map[string]string{}
	for _, r := range resp.Resources {
		if err := brokerError(r.ErrorCode, r.ErrorMessage, "describe the configuration of topic %s", name); err != nil {
			return nil, err
		}
		for _, cfg := range r.Configs {
			if cfg.Value != nil {
				configs[cfg.Name] = *cfg.Value
			}
		}
	}
	return configs, nil
}

// TopicExpires reports whether retention is known to delete a topic's records.
func (c *Client) TopicExpires(ctx context.Context, name string) bool {
	configs, _ := c.TopicConfigs(ctx, name)
	return Expires(configs)
}

// Expires reports whether retention deletes the records of a topic with these TopicConfigs.
func Expires(configs map[string]string) bool {
	limits := func(key string) bool { return configs[key] != "" && !strings.HasPrefix(configs[key], "-") }
	return strings.Contains(configs["cleanup.policy"], "delete") && (limits("retention.ms") || limits("retention.bytes"))
}
