package broker

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// CreateTopics (key 19) creates topics.
func init() {
	register(spec{
		key:          19,
		elementBytes: 3840, // the response's configs and the metadata records
		innerBytes:   256,
		levels:       []levelRange{{level: 1, min: 0, max: 7}},
		changes: []change{
			{0, "names, numbers or assignments, configs"},
			{1, "validate only; error messages"},
			{2, "throttle time"},
			{4, "-1 means the default number of partitions and replicas (KIP-464)"},
			{5, "flexible; the answer has partitions, replicas and configs (KIP-525)"},
			{6, "clients that know THROTTLING_QUOTA_EXCEEDED (KIP-599)"},
			{7, "the answer has the topic id"},
		},
		deviations: []string{
			"Served from version 0; Kafka 4 serves from 2.",
			"A config that is given twice is refused with INVALID_CONFIG; Kafka takes the last.",
			"Batches are stored as they came, whatever `compression.type` is; pipelines follow it when they write. The levels of codecs are kept and shown, and change nothing.",
			"`segment.bytes` may be as low as 1024; Kafka takes from 1 MiB.",
		},
	}, createTopics)
}

func createTopics(ctx context.Context, c *call, req *kmsg.CreateTopicsRequest) (kmsg.Response, error) {
	twice := duplicates(req.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	var change meta.CreateTopics
	change.ValidateOnly = req.Version >= 1 && req.ValidateOnly
	var denied []kmsg.CreateTopicsResponseTopic
	for _, t := range req.Topics {
		switch {
		case twice[t.Topic]:
		case !mayCreate(c, t.Topic):
			denied = append(denied, deniedTopic(t.Topic, meta.Errorf(kerr.TopicAuthorizationFailed, "not authorized to create the topic")))
		case slices.ContainsFunc(t.Configs, func(cfg kmsg.CreateTopicsRequestTopicConfig) bool { return c.deniedConfig(cfg.Name) }):
			denied = append(denied, deniedTopic(t.Topic, errMayNotImport))
		default:
			change.Topics = append(change.Topics, newTopic(t))
		}
	}
	ctx, cancel := withTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	results := withMutationQuota(c, change.Topics, req.Version >= strictCreateTopics, change.ValidateOnly, c.partitionsOf,
		func(granted []meta.NewTopic) ([]meta.TopicResult, error) {
			return c.opts.Meta.CreateTopics(ctx, meta.CreateTopics{Topics: granted, ValidateOnly: change.ValidateOnly})
		})
	c.waitApplied(ctx)

	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	resp.Topics = []kmsg.CreateTopicsResponseTopic{}
	for _, name := range slices.Sorted(maps.Keys(twice)) {
		rt := newCreateTopicsResponseTopic(name)
		rt.ErrorCode, rt.ErrorMessage = kerr.InvalidRequest.Code, new("the topic is named more than once")
		resp.Topics = append(resp.Topics, rt)
	}
	resp.Topics = append(resp.Topics, denied...)
	for i, t := range change.Topics {
		rt := newCreateTopicsResponseTopic(t.Name)
		if rt.ErrorCode, rt.ErrorMessage = errorCode(results[i].Err); rt.ErrorCode == 0 {
			describeCreated(c, &rt, results[i].Topic)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp, nil
}

func deniedTopic(name string, err error) kmsg.CreateTopicsResponseTopic {
	rt := newCreateTopicsResponseTopic(name)
	rt.ErrorCode, rt.ErrorMessage = errorCode(err)
	return rt
}

func newTopic(t kmsg.CreateTopicsRequestTopic) meta.NewTopic {
	n := meta.NewTopic{Name: t.Topic, Partitions: t.NumPartitions, ReplicationFactor: t.ReplicationFactor}
	if len(t.ReplicaAssignment) > 0 {
		n.Assignments = make([][]int32, len(t.ReplicaAssignment))
		for _, a := range t.ReplicaAssignment {
			if a.Partition >= 0 && int(a.Partition) < len(n.Assignments) {
				n.Assignments[a.Partition] = a.Replicas // a missing partition is rejected as empty
			}
		}
	}
	for _, cfg := range t.Configs {
		v := meta.ConfigValue{Key: cfg.Name, Null: cfg.Value == nil}
		if !v.Null {
			v.Value = *cfg.Value
		}
		n.Configs = append(n.Configs, v)
	}
	return n
}

// newCreateTopicsResponseTopic avoids nulls that the Java client cannot read.
func newCreateTopicsResponseTopic(name string) kmsg.CreateTopicsResponseTopic {
	rt := kmsg.NewCreateTopicsResponseTopic()
	rt.Topic = name
	rt.NumPartitions, rt.ReplicationFactor = -1, -1
	rt.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	return rt
}

// describeCreated fills in the details of a new topic that the caller may see.
func describeCreated(c *call, rt *kmsg.CreateTopicsResponseTopic, t *meta.Topic) {
	rt.TopicID = t.ID
	if !c.allowedSilently(acl.DescribeConfigs, acl.Topic, t.Name) {
		rt.ConfigErrorCode = kerr.TopicAuthorizationFailed.Code
		return
	}
	rt.NumPartitions = int32(len(t.Partitions))
	rt.ReplicationFactor = int16(len(t.Partitions[0].Replicas))
	configs := topicConfigs(t)
	rt.Configs = make([]kmsg.CreateTopicsResponseTopicConfig, 0, len(configs))
	for _, cfg := range configs {
		rc := kmsg.NewCreateTopicsResponseTopicConfig()
		rc.Name = cfg.Key
		rc.Value = new(cfg.value)
		rc.Source = int8(cfg.source)
		rc.ReadOnly = cfg.readOnly
		rt.Configs = append(rt.Configs, rc)
	}
}
