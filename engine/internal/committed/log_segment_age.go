package committed

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const segmentAgeConfig = "segment.ms"

// limitSegmentAge sets segment.ms to changelogSegmentAge on a changelog that was created without it. The setting only
// saves space and time. So if the cluster refuses, the run continues and logs how to set it.
func (l *Log) limitSegmentAge(ctx context.Context) {
	topic, age := l.plan.ChangelogTopic(), milliseconds(changelogSegmentAge)
	if !l.seen.add(topic+" "+segmentAgeConfig) || !l.inheritsLongSegments(ctx, topic) {
		return
	}
	if err := l.setTopicConfig(ctx, topic, segmentAgeConfig, age); err != nil && ctx.Err() == nil {
		l.logger.Info(fmt.Sprintf("the changelog is compacted late, which slows down a restore; run `millrace config set topic/%s %s=%s`", topic, segmentAgeConfig, age), "error", err)
	}
}

func (l *Log) setTopicConfig(ctx context.Context, topic, name, value string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value}},
	}}
	resp, err := req.RequestWith(ctx, l.client.Cluster())
	if err == nil && len(resp.Resources) == 1 {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	return err
}

// inheritsLongSegments reports whether a topic is known to inherit the cluster's segment.ms, and that value exceeds
// changelogSegmentAge. A value that is set on the topic itself is its owner's choice.
func (l *Log) inheritsLongSegments(ctx context.Context, topic string) bool {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{segmentAgeConfig}}}
	resp, err := req.RequestWith(ctx, l.client.Cluster())
	if err != nil || len(resp.Resources) != 1 {
		return false
	}
	for _, c := range resp.Resources[0].Configs {
		if c.Name == segmentAgeConfig && c.Value != nil && c.Source != kmsg.ConfigSourceDynamicTopicConfig {
			ms, err := strconv.ParseInt(*c.Value, 10, 64)
			return err == nil && ms > changelogSegmentAge.Milliseconds()
		}
	}
	return false
}
