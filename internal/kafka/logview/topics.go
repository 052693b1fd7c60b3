package logview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// Topic sums up a topic's partitions.
type Topic struct {
	Name string `json:"name"`
	// Internal topics belong to the brokers, or hold a pipeline's state and positions.
	Internal        bool `json:"internal"`
	Partitions      int  `json:"partitions"`
	Replicas        int  `json:"replicas"`
	Offline         int  `json:"offline"`
	UnderReplicated int  `json:"under_replicated"`
	// Records counts offsets, so it includes transaction markers and what compaction removed.
	Records   *int64 `json:"records"`
	SizeBytes *int64 `json:"size_bytes"`
	// TieredBytes is nil if the topic is not tiered, or the sum is unknown.
	TieredBytes *int64 `json:"tiered_bytes,omitempty"`
}

// Partition is a partition with its replicas and offsets.
type Partition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	State     string  `json:"state"`
	Leader    int32   `json:"leader"` // -1 if offline
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	Start     *int64  `json:"start"`
	End       *int64  `json:"end"`
	// UnderMinISR is set if it refuses writes with acks=all. That is known only to a user who may read its settings.
	UnderMinISR bool `json:"under_min_isr,omitempty"`
	Size
	Error string `json:"error,omitempty"`
}

// Size is the space that a partition takes. It needs DESCRIBE on the cluster.
type Size struct {
	SizeBytes *int64             `json:"size_bytes"`     // on the leader
	Tier      *clusterapi.Tiered `json:"tier,omitempty"` // nil unless it is tiered
}

// The states of a partition.
const (
	online          = "online"
	underReplicated = "under-replicated"
	offline         = "offline"
)

// Setting is one entry of a topic's configuration.
type Setting struct {
	Name       string  `json:"name"`
	Value      *string `json:"value"`      // nil if unset or sensitive
	Overridden bool    `json:"overridden"` // set for this topic, not inherited
}

// Topics sums up the topics, in order of name.
func (v *View) Topics(ctx context.Context) []Topic { return v.SumUp(ctx, v.Partitions(ctx)) }

// SumUp is Topics for a caller that has the result of Partitions.
func (v *View) SumUp(ctx context.Context, partitions []Partition) []Topic {
	ofPipeline := v.pipelineTopics(ctx)
	topics := make([]Topic, 0, len(v.topics))
	for _, name := range sortedKeys(v.topics) {
		n := len(v.topics[name].Partitions)
		t := sumUp(partitions[:n])
		t.Internal = v.topics[name].IsInternal || ofPipeline[name]
		topics, partitions = append(topics, t), partitions[n:]
	}
	return topics
}

// Partitions describes the partitions of all topics, in order.
func (v *View) Partitions(ctx context.Context) []Partition {
	var all []client.TopicPartition
	for _, name := range sortedKeys(v.topics) {
		all = append(all, v.partitionsOf(name)...)
	}
	bounds, sizes := v.Bounds(ctx, all, Target{}, client.ReadUncommitted), v.Sizes(ctx)
	partitions, minISR := make([]Partition, len(all)), v.minISR(ctx)
	for i, tp := range all {
		m := &v.topics[tp.Topic].Partitions[tp.Partition]
		p := Partition{Topic: tp.Topic, Partition: tp.Partition, State: partitionState(m), Leader: m.Leader,
			Replicas: append([]int32{}, m.Replicas...), ISR: append([]int32{}, m.ISR...), Size: sizes[tp]}
		p.UnderMinISR = p.State == underReplicated && len(p.ISR) < minISR[tp.Topic]
		if b := bounds[tp]; b.Err != nil {
			p.Error = b.Err.Error()
		} else {
			p.Start, p.End = &b.Start, &b.End
		}
		partitions[i] = p
	}
	return partitions
}

// Select returns the given partitions of a topic, or all if none is given. It fails if one
// does not exist.
func (v *View) Select(topic string, numbers ...int32) ([]client.TopicPartition, error) {
	if v.topics[topic] == nil {
		return nil, v.whyAbsent(topic)
	}
	all := v.partitionsOf(topic)
	for _, n := range numbers {
		if n < 0 || int(n) >= len(all) {
			return nil, explain(kerr.UnknownTopicOrPartition, "topic %s has no partition %d; it has %d, numbered from 0", topic, n, len(all))
		}
	}
	return slices.DeleteFunc(all, func(tp client.TopicPartition) bool {
		return len(numbers) > 0 && !slices.Contains(numbers, tp.Partition)
	}), nil
}

// TopicID returns the id of a topic that Select accepts. A recreated topic has a new one.
func (v *View) TopicID(topic string) [16]byte { return v.topics[topic].TopicID }

// Settings returns a topic's configuration, in order of name.
func (v *View) Settings(ctx context.Context, topic string) ([]Setting, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if err != nil {
		return nil, fmt.Errorf("read the settings of topic %s: %w", topic, err)
	}
	settings := []Setting{}
	for _, r := range resp.Resources {
		if err := codeError(r.ErrorCode, "DESCRIBE_CONFIGS on topic "+topic); err != nil {
			return nil, err
		}
		for _, c := range r.Configs {
			settings = append(settings, Setting{c.Name, c.Value, c.Source == kmsg.ConfigSourceDynamicTopicConfig})
		}
	}
	slices.SortFunc(settings, func(a, b Setting) int { return cmp.Compare(a.Name, b.Name) })
	return settings, nil
}

// minISR returns min.insync.replicas of the topics that have an under-replicated partition.
func (v *View) minISR(ctx context.Context) map[string]int {
	const setting = "min.insync.replicas"
	req, found := kmsg.NewPtrDescribeConfigsRequest(), map[string]int{}
	for name, t := range v.topics {
		short := slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return partitionState(&p) == underReplicated })
		// A node waives the setting for its own topics until they have three replicas.
		if short && (!t.IsInternal || len(t.Partitions[0].Replicas) >= 3) {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{setting}})
		}
	}
	if len(req.Resources) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, v.anyNode())
	if err != nil {
		v.note("it is unknown which partitions refuse acks=all (%v)", err)
		return nil
	}
	for _, r := range resp.Resources {
		for _, c := range r.Configs {
			if c.Name == setting && c.Value != nil {
				found[r.ResourceName], _ = strconv.Atoi(*c.Value)
			}
		}
	}
	return found
}

func (v *View) whyAbsent(topic string) error {
	if topic != v.opts.Topic || len(v.meta.Topics) == 0 {
		return explain(kerr.UnknownTopicOrPartition, "topic %s does not exist, or this user lacks DESCRIBE on it", topic)
	}
	switch code := v.meta.Topics[0].ErrorCode; code {
	case 0, kerr.UnknownTopicOrPartition.Code, kerr.InvalidTopicException.Code:
		return explain(kerr.UnknownTopicOrPartition, "topic %s does not exist", topic)
	default:
		return codeError(code, "DESCRIBE on topic "+topic)
	}
}

func (v *View) partitionsOf(topic string) []client.TopicPartition {
	return logrange.Partitions(topic, len(v.topics[topic].Partitions))
}

// pipelineTopics returns the internal topics of pipelines. A suffix alone would also match
// somebody's stock.splits, so there must be a group of that name too.
func (v *View) pipelineTopics(ctx context.Context) map[string]bool {
	groups, _ := v.ListGroups(ctx) // without its group, a topic merely counts as ordinary
	pipelines, found := map[string]bool{}, map[string]bool{}
	for _, g := range groups {
		pipelines[g.Group] = v.IsPipeline(g.Group)
	}
	for name := range v.topics {
		found[name] = pipelines[topicname.PipelineOf(name)]
	}
	return found
}

// Sizes returns the sizes of the partitions whose leaders answer.
func (v *View) Sizes(ctx context.Context) map[client.TopicPartition]Size {
	var only []kmsg.DescribeLogDirsRequestTopic
	if t := v.topics[v.opts.Topic]; t != nil {
		only = []kmsg.DescribeLogDirsRequestTopic{{Topic: v.opts.Topic}}
		for _, p := range t.Partitions {
			only[0].Partitions = append(only[0].Partitions, p.Partition)
		}
	}
	requests := toAll(v, func() *kmsg.DescribeLogDirsRequest {
		req := &kmsg.DescribeLogDirsRequest{Topics: only}
		clusterapi.Put(&req.UnknownTags, clusterapi.TierRequest{})
		return req
	})
	sizes := map[client.TopicPartition]Size{}
	for node, resp := range askNodes[*kmsg.DescribeLogDirsResponse](ctx, v, requests) {
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					tp := client.TopicPartition{Topic: t.Topic, Partition: p.Partition}
					if leader, _ := v.leader(tp); leader == node && !p.IsFuture {
						tiered, _ := clusterapi.Get[clusterapi.Tiered](&p.UnknownTags) // another broker may use the tag otherwise
						sizes[tp] = Size{&p.Size, tiered}
					}
				}
			}
		}
	}
	return sizes
}

func partitionState(p *kmsg.MetadataResponseTopicPartition) string {
	switch {
	case p.Leader < 0:
		return offline
	case len(p.ISR) < len(p.Replicas):
		return underReplicated
	}
	return online
}

// sumUp adds up the partitions of one topic. A sum is unknown if any of its terms is.
func sumUp(partitions []Partition) Topic {
	var records, size, tiered int64
	t := Topic{Name: partitions[0].Topic, Partitions: len(partitions), Replicas: len(partitions[0].Replicas),
		Records: &records, SizeBytes: &size, TieredBytes: &tiered}
	for _, p := range partitions {
		switch p.State {
		case offline:
			t.Offline++
		case underReplicated:
			t.UnderReplicated++
		}
		if p.End == nil {
			t.Records = nil
		} else {
			records += *p.End - *p.Start
		}
		if p.SizeBytes == nil {
			t.SizeBytes = nil
		} else {
			size += *p.SizeBytes
		}
		if p.Tier == nil {
			t.TieredBytes = nil
		} else {
			tiered += p.Tier.SizeBytes
		}
	}
	return t
}
