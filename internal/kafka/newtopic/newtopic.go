// Package newtopic chooses the settings of the topics that a pipeline creates for its sources and sinks. Such a topic is
// never stricter or shorter-lived than its rows need.
package newtopic

import (
	"context"
	"errors"
	"maps"
	"math"
	"strconv"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

// MaxBatchBytes is max.message.bytes of a topic for rows. It has room for a row of 16 MiB in base64.
const MaxBatchBytes = 32 << 20

const maxBytesKey = "max.message.bytes"

// tombstonesMs is delete.retention.ms of a table's topic. A consumer that pauses for longer misses deletes. After a week,
// Kafka's default offsets.retention.minutes makes it start over anyway. A longer time would keep more transaction markers.
const tombstonesMs = "604800000"

// Use is what a pipeline does with a topic.
type Use struct {
	Table, Writes bool
	Forwards      []string // the topics whose records a sink forwards to it
}

// Spec returns how to create a topic. An existing topic may differ.
func Spec(ctx context.Context, c *client.Client, name string, use Use) (client.TopicSpec, error) {
	spec := client.TopicSpec{Name: name, Tuning: map[string]string{maxBytesKey: strconv.Itoa(MaxBatchBytes)}}
	builtIn, err := c.IsMillrace(ctx)
	if err != nil {
		return spec, err
	}
	if builtIn { // it has a default retention only if somebody has set one
		spec.Tuning[clusterapi.IsolationKey] = clusterapi.ReadCommitted
	} else {
		keepForEver(spec.Tuning)
	}
	switch {
	case use.Table && use.Writes:
		maps.Copy(spec.Tuning, TableConfigs())
	case use.Table: // a source may need the table's history
		spec.Tuning["cleanup.policy"] = "compact"
		spec.Tuning["delete.retention.ms"] = tombstonesMs
	case use.Forwards != nil:
		err = fitInputs(ctx, c, &spec, use.Forwards)
	}
	return spec, err
}

// TableConfigs returns the settings that a topic needs for a table's sink.
//
// Compaction skips the active segment, which by default stays open for a week, so a
// query would read a week of outdated rows. Transaction markers stay as long as tombstones and count as clean, so at the
// default ratio they would put off compaction for days.
func TableConfigs() map[string]string {
	return map[string]string{"cleanup.policy": "compact", "segment.ms": "3600000", "min.cleanable.dirty.ratio": "0.1", "delete.retention.ms": tombstonesMs}
}

// StatesSpec returns how to create the topic with the states of a database's copies.
func StatesSpec(name string) client.TopicSpec {
	tuning := TableConfigs()
	delete(tuning, "cleanup.policy") // a cluster may refuse the tuning, but states must never expire
	return client.TopicSpec{Name: name, Partitions: 1, Configs: map[string]string{"cleanup.policy": "compact"}, Tuning: tuning}
}

func keepForEver(configs map[string]string) {
	configs["retention.ms"] = "-1"
	configs["retention.bytes"] = "-1"
}

// limits are the settings by which a topic refuses or deletes records. A higher value is more generous, and a negative
// one is no limit.
var limits = []string{
	"retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms",
	maxBytesKey, "message.timestamp.after.max.ms", "message.timestamp.before.max.ms",
}

// fitInputs changes spec for forwarded records, which keep their partitions and timestamps. The topic gets the most
// partitions and the most generous limits among the inputs, and is compacted only if they all are.
func fitInputs(ctx context.Context, c *client.Client, spec *client.TopicSpec, inputs []string) error {
	if _, err := c.DescribeTopic(ctx, spec.Name); !errors.Is(err, client.ErrUnknownTopic) {
		return err
	}
	fit := map[string]string{}
	for _, input := range inputs {
		t, err := c.DescribeTopic(ctx, input)
		if errors.Is(err, client.ErrUnknownTopic) {
			continue // it will get the same defaults
		} else if err != nil {
			return err
		}
		spec.Partitions = max(spec.Partitions, int32(len(t.Partitions)))
		configs, err := inputConfigs(ctx, c, input)
		if err != nil {
			return err
		}
		if len(fit) == 0 {
			fit["cleanup.policy"] = configs["cleanup.policy"]
		} else if fit["cleanup.policy"] != configs["cleanup.policy"] {
			fit["cleanup.policy"] = "delete"
		}
		for _, key := range limits {
			fit[key] = MoreGenerous(fit[key], configs[key])
		}
	}
	fit[maxBytesKey] = MoreGenerous(fit[maxBytesKey], spec.Tuning[maxBytesKey])
	maps.DeleteFunc(fit, func(_, value string) bool { return value == "" })
	maps.Copy(spec.Tuning, fit)
	return nil
}

// inputConfigs returns the settings that are in effect for a topic. If they are hidden, it returns those that lose nothing.
func inputConfigs(ctx context.Context, c *client.Client, topic string) (map[string]string, error) {
	configs, err := c.TopicConfigs(ctx, topic)
	if errors.Is(err, client.ErrNotAuthorized) {
		anyTime := strconv.FormatInt(math.MaxInt64, 10)
		configs, err = map[string]string{"cleanup.policy": "delete", "message.timestamp.after.max.ms": anyTime, "message.timestamp.before.max.ms": anyTime}, nil
	}
	if err == nil && !client.Expires(configs) {
		keepForEver(configs)
	}
	return configs, err
}

// MoreGenerous returns the more generous of two values of a limit. Either can be missing.
func MoreGenerous(a, b string) string {
	x, errA := strconv.ParseInt(a, 10, 64)
	y, errB := strconv.ParseInt(b, 10, 64)
	if errB != nil || errA == nil && uint64(x) >= uint64(y) {
		return a
	}
	return b
}

// Stricter returns the settings, as key=value, that an existing topic needs to take all records of an input.
func Stricter(topic, input map[string]string) (needed []string) {
	for _, key := range []string{maxBytesKey, "message.timestamp.after.max.ms"} {
		if has := topic[key]; has != "" && MoreGenerous(has, input[key]) != has {
			needed = append(needed, key+"="+input[key])
		}
	}
	return needed
}
