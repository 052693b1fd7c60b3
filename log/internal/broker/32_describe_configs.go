package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/acl"
)

// DescribeConfigs (key 32) returns the configs of topics, groups and this node.
func init() {
	register(spec{
		key:          32,
		elementBytes: 4608, // some forty configs
		innerBytes:   64,
		levels:       []levelRange{{level: 1, min: 1, max: 4}},
		changes: []change{
			{1, "where a value comes from, and its synonyms (KIP-226)"},
			{2, "throttle time is applied by the client"},
			{3, "type and documentation (KIP-569)"},
			{4, "flexible"},
		},
		deviations: []string{"The default of `retention.ms` is -1, and not a week. A share group begins at the earliest record, and reads only committed ones. Topics have the further config `isolation.level`, which is described only if it is set.",
			"A topic's setting that another cluster could refuse is described as read-only, so that tools do not copy it: `isolation.level`, the mark of an import, `remote.storage.enable=true`, `compression.gzip.level=0` and a `segment.bytes` below 1 MiB. It can still be changed, but AlterConfigs does not remove it by omission.",
			"The default of `min.insync.replicas` is 2, and 1 for a topic with one replica.",
			"A node shows the configs that it has, with Kafka's names where they mean the same; it does not show Kafka's whole list."},
	}, describeConfigs)
}

// maxExplained bounds the resources whose configs are described with synonyms or
// documentation, which take twice the memory.
const maxExplained = 5000

func describeConfigs(_ context.Context, c *call, req *kmsg.DescribeConfigsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	resp.Resources = []kmsg.DescribeConfigsResponseResource{}
	seen := map[configResource]bool{}
	explain := req.IncludeSynonyms || req.Version >= 3 && req.IncludeDocumentation
	// Default entries are shared between topics, of which there may be thousands. They are found by key and value.
	defaults := map[[2]string]kmsg.DescribeConfigsResponseResourceConfig{}
	for _, rr := range req.Resources {
		if seen[configResource{rr.ResourceType, rr.ResourceName}] {
			continue // described once, as in Kafka
		}
		seen[configResource{rr.ResourceType, rr.ResourceName}] = true
		r := kmsg.NewDescribeConfigsResponseResource()
		r.ResourceType, r.ResourceName = rr.ResourceType, rr.ResourceName
		entries, err, reason := configsOf(c, rr.ResourceType, rr.ResourceName)
		if explain && len(seen) > maxExplained {
			entries = nil
			err = kerr.InvalidRequest
			reason = fmt.Sprintf("a request has synonyms or documentation for %d resources at most: ask for fewer at once", maxExplained)
		}
		if err != nil {
			r.ErrorCode, r.ErrorMessage = err.Code, &reason
		}
		r.Configs = make([]kmsg.DescribeConfigsResponseResourceConfig, 0, len(entries))
		for _, e := range entries {
			if rr.ConfigNames != nil && !slices.Contains(rr.ConfigNames, e.Key) {
				continue
			}
			shared := rr.ResourceType == kmsg.ConfigResourceTypeTopic && e.source != kmsg.ConfigSourceDynamicTopicConfig && !e.readOnly
			described, known := defaults[[2]string{e.Key, e.value}]
			if !shared || !known {
				described = e.describe(req.IncludeSynonyms, req.Version >= 3 && req.IncludeDocumentation)
			}
			if shared {
				defaults[[2]string{e.Key, e.value}] = described
			}
			r.Configs = append(r.Configs, described)
		}
		resp.Resources = append(resp.Resources, r)
	}
	return resp, nil
}

// configsOf returns the configs of a resource, or an error code and message.
func configsOf(c *call, kind kmsg.ConfigResourceType, name string) ([]configEntry, *kerr.Error, string) {
	if err := c.authorizeConfigs(acl.DescribeConfigs, kind, name); err != nil {
		return nil, err, "not authorized to describe these configs"
	}
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		if !topicname.Valid(name) {
			return nil, kerr.InvalidTopicException, "invalid topic name"
		}
		if t := c.image().TopicByName(name); t != nil {
			return topicConfigs(t), nil, ""
		}
		return nil, kerr.UnknownTopicOrPartition, "no topic has this name"
	case kmsg.ConfigResourceTypeBroker:
		if name == "" {
			return clusterDefaults(c.image()), nil, ""
		}
		if id, err := strconv.Atoi(name); err != nil || int32(id) != c.opts.NodeID {
			return nil, kerr.InvalidRequest, "a node describes only its own configs; ask node " + name
		}
		return c.brokerConfigs(), nil, ""
	case kmsg.ConfigResourceTypeGroupConfig:
		if name == "" {
			return nil, kerr.InvalidRequest, "configs belong to one group: name it"
		}
		return groupEntries(c, name), nil, ""
	}
	return nil, kerr.InvalidRequest, "only topics, brokers and groups have configs"
}

func (e configEntry) describe(synonyms, documentation bool) kmsg.DescribeConfigsResponseResourceConfig {
	r := kmsg.NewDescribeConfigsResponseResourceConfig()
	r.Name = e.Key
	r.Value = new(e.value)
	r.ReadOnly = e.readOnly
	r.Source = e.source
	r.IsDefault = e.source == kmsg.ConfigSourceDefaultConfig
	r.ConfigType = kmsg.ConfigType(e.Type)
	r.ConfigSynonyms = []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{}
	if synonyms {
		for _, from := range e.sources() {
			s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			s.Name = from.key
			s.Value = new(from.value)
			s.Source = from.source
			r.ConfigSynonyms = append(r.ConfigSynonyms, s)
		}
	}
	if documentation {
		r.Documentation = new(cmp.Or(e.Effect, "kept and shown, without effect"))
	}
	return r
}

// sources returns the entry's synonyms in order of precedence.
func (e configEntry) sources() []synonym {
	if e.synonyms == nil {
		return []synonym{{e.Key, e.value, e.source}}
	}
	return e.synonyms
}
