package overview

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// A rewind writes a pipeline's results again, which outdates the records that its sinks have already written. This file
// finds such rewinds for the pipelines that read those topics.

// RewoundOutputs returns the rewinds of a pipeline that have outdated records in the topics that wanted selects. If
// there are none, it reads only the end of the splits topic.
func RewoundOutputs(ctx context.Context, c *client.Client, pipeline string, wanted func(topic string) bool) ([]committed.ChainRewind, error) {
	last := &New(pipeline, nil).last
	topic, err := c.DescribeTopic(ctx, pipeline+topicname.SplitsSuffix)
	if err == nil {
		err = last.tail.catchUp(ctx, c, topic, 1)
	}
	if errors.Is(err, client.ErrUnknownTopic) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if last.tail.decodeEpoch(&last.Record) != nil || !slices.ContainsFunc(last.Outdates, wanted) { // one broken pipeline must not keep all new pipelines from starting
		return nil, nil
	}
	whole := tail{keys: []string{committed.RewoundOutputsKey}}
	if err := whole.catchUp(ctx, c, topic, 1); err != nil {
		return nil, err
	}
	var all []committed.ChainRewind
	if value := whole.last(0, committed.RewoundOutputsKey).value; value != nil {
		err = json.Unmarshal(value, &all)
	}
	return slices.DeleteFunc(all, func(r committed.ChainRewind) bool { return !wanted(r.Topic) }), err
}

// Outdates reports whether a pipeline's commit ID lists a topic as having outdated records. The caller needs only the
// right to describe the pipeline's group and its splits topic. Without that right the result is false.
func Outdates(ctx context.Context, c *client.Client, pipeline, topic string) (bool, error) {
	offsets, err := c.FetchOffsets(ctx, pipeline, false)
	if errors.Is(err, client.ErrNotAuthorized) {
		return false, nil
	}
	return offsetmeta.Outdates(offsets[client.TopicPartition{Topic: pipeline + topicname.SplitsSuffix}].Metadata, topic), err
}

// KeepRewind stores a rewind in a compacted topic that is named after the rewind's topic. There the rewind outlasts the
// pipeline that has written the outdated records.
func KeepRewind(ctx context.Context, c *client.Client, r committed.ChainRewind) error {
	return keep(ctx, c, r.Topic+topicname.OutdatedSuffix, map[string]any{r.ID: r})
}

// KeptRewinds returns what KeepRewind has stored for a topic.
func KeptRewinds(ctx context.Context, c *client.Client, topic string) (all []committed.ChainRewind, _ error) {
	values, err := kept(ctx, c, topic+topicname.OutdatedSuffix)
	for _, value := range values {
		var r committed.ChainRewind
		if json.Unmarshal(value, &r) == nil && r.Topic == topic && r.IsValid() {
			all = append(all, r)
		}
	}
	return all, err
}
