package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// unlimited stands for a negative limit in a search. It is two thousand years, or 64 TiB.
const unlimited = 1 << 46

// kafkaDefaults are assumed if a cluster does not show the configs that a new topic would get.
var kafkaDefaults = map[string]string{
	"retention.ms": "604800000", "retention.bytes": "-1", "delete.retention.ms": "86400000",
	"segment.ms": "604800000", "segment.bytes": "1073741824", "max.message.bytes": "1048588",
}

// Fit is the topic that a cluster would create for a TopicSpec.
type Fit struct {
	Spec     TopicSpec // with the Tuning that the cluster accepts
	Replicas int       // not positive if unknown
	// Expiry lists, as key=value, the limits by which the topic would delete records that the wanted Tuning keeps.
	Expiry []string
}

// FitTopic finds the Tuning closest to spec's that the cluster accepts, and creates nothing. After an error, the result has
// the unchanged spec.
func (c *Client) FitTopic(ctx context.Context, spec TopicSpec) (Fit, error) {
	asked := Fit{Spec: spec}
	answer, err := c.validateTopic(ctx, spec)
	if len(spec.Tuning) == 0 || !rejectsConfig(err) {
		asked.Replicas = int(answer.ReplicationFactor)
		return asked, err
	}
	wanted, defaults := spec.Tuning, maps.Clone(kafkaDefaults)
	spec.Tuning = map[string]string{}
	if answer, err = c.validateTopic(ctx, spec); err != nil {
		return asked, err
	}
	for _, config := range answer.Configs {
		if config.Value != nil {
			defaults[config.Name] = *config.Value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		value, err := c.closestValue(ctx, spec, name, wanted[name], defaults[name])
		if err != nil {
			return asked, err
		}
		if value != "" {
			spec.Tuning[name] = value
		}
	}
	fit := Fit{Spec: spec, Replicas: int(answer.ReplicationFactor)}
	policy := cmp.Or(spec.Configs["cleanup.policy"], spec.Tuning["cleanup.policy"], defaults["cleanup.policy"], "delete")
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		value := cmp.Or(spec.Tuning[name], defaults[name])
		gets, _ := parseLimit(value)
		if wants, ok := parseLimit(wanted[name]); ok && gets < min(wants, unlimited/2) && strings.Contains(policy, "delete") {
			fit.Expiry = append(fit.Expiry, name+"="+value)
		}
	}
	return fit, nil
}

// closestValue returns the value of a config that is closest to wanted, and that the cluster accepts in addition to spec.
// It returns "" if that is the default. No request reveals a cluster's limits, so it bisects between the two values.
func (c *Client) closestValue(ctx context.Context, spec TopicSpec, name, wanted, byDefault string) (best string, err error) {
	spec.Tuning = maps.Clone(spec.Tuning)
	accepts := func(value string) bool {
		spec.Tuning[name] = value
		_, refusal := c.validateTopic(ctx, spec)
		if !rejectsConfig(refusal) {
			err = cmp.Or(err, refusal)
		}
		return refusal == nil
	}
	if accepts(wanted) {
		return wanted, nil
	}
	c.mu.Lock()
	known := c.closest[name+"="+wanted]
	c.mu.Unlock()
	if known != "" && accepts(known) {
		return known, err
	}
	bad, isNumber := parseLimit(wanted)
	good, hasDefault := parseLimit(byDefault)
	if !isNumber || !hasDefault {
		return "", err
	}
	step := int64(1)
	if strings.HasSuffix(name, ".ms") {
		step = 60_000
	}
	for good, bad = good/step, bad/step; err == nil && max(good-bad, bad-good) > 1; {
		middle := (good + bad) / 2
		if value := strconv.FormatInt(middle*step, 10); accepts(value) {
			good, best = middle, value
		} else {
			bad = middle
		}
	}
	if best != "" && err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.closest[name+"="+wanted] = best
	}
	return best, err
}

func parseLimit(value string) (limit int64, ok bool) {
	n, err := strconv.ParseInt(value, 10, 64)
	return int64(min(uint64(n), unlimited)), err == nil
}

// createTuned creates a topic with the closest Tuning that the cluster accepts.
func (c *Client) createTuned(ctx context.Context, spec TopicSpec) error {
	err := c.CreateTopics(ctx, spec)
	if len(spec.Tuning) == 0 || !rejectsConfig(err) {
		return err
	}
	c.logger.Info("the cluster rejected a topic's configs; using the closest that it accepts", "topic", spec.Name, "error", err)
	fit, err := c.FitTopic(ctx, spec)
	if err != nil {
		return err
	}
	if err = c.CreateTopics(ctx, fit.Spec); len(fit.Spec.Tuning) > 0 && rejectsConfig(err) {
		c.logger.Warn("the cluster rejected configs that it had validated, so the topic gets the cluster's defaults; check its retention", "topic", spec.Name, "settings", fit.Spec.Tuning, "error", err)
		spec.Tuning = nil
		err = c.CreateTopics(ctx, spec)
	}
	return err
}

// validateTopic asks whether the cluster would create a topic.
func (c *Client) validateTopic(ctx context.Context, spec TopicSpec) (answer kmsg.CreateTopicsResponseTopic, err error) {
	answers, err := c.createTopics(ctx, true, spec)
	if len(answers) == 1 {
		answer = answers[0]
	}
	return answer, err
}

// rejectsConfig reports whether topic creation failed because of a config.
func rejectsConfig(err error) bool {
	e, ok := errors.AsType[*BrokerError](err)
	return ok && (e.Code == kerr.InvalidConfig.Code || e.Code == kerr.PolicyViolation.Code)
}

// CountBrokers returns the number of live brokers. It makes one attempt.
func (c *Client) CountBrokers(ctx context.Context) (int, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would list all topics
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return 0, fmt.Errorf("list the brokers: %w", err)
	}
	return len(resp.Brokers), nil
}
