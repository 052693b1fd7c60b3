package overview

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
)

// Remains describes the rows that outlast their pipeline in a stream's topic, or at a receiver such as a webhook. Other
// writers can bury those rows, and a receiver cannot be asked. So a deletion stores Remains in the topic with topicname.DeletedSuffix.
type Remains struct {
	Topic  string        `json:"topic"`            // or a result of outputs.ReceiverOf
	End    *outputs.Mark `json:"end,omitempty"`    // nil for a receiver, and if ACLs hid the topic
	Inputs []string      `json:"inputs,omitempty"` // the pipeline's committed.Inputs
}

// RemainsOf returns what deleting a pipeline would leave of its streams.
func RemainsOf(ctx context.Context, c *client.Client, pipeline string) (all []Remains, _ error) {
	described, err := describedOutputs(ctx, c.Cluster(), pipeline)
	if err != nil {
		return nil, err
	}
	inputs, err := inputsOf(ctx, c, pipeline)
	if err != nil {
		return nil, err
	}
	listed, err := c.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	topics := slices.Clone(described.FormerTopics) // ACLs can hide a topic from the list
	for _, t := range listed {
		if described.MayHaveWritten(t.Name) && !described.Writes(t.Name) {
			topics = append(topics, t.Name)
		}
	}
	for _, sink := range described.Sinks {
		if !sink.Table { // any record stops a first start into a table's topic
			topics = append(topics, sink.Topic)
		}
	}
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		r := Remains{Topic: topic, Inputs: inputs}
		if _, err := c.DescribeTopic(ctx, topic); errors.Is(err, client.ErrUnknownTopic) {
			continue
		}
		if r.End, err = outputs.MarkEnd(ctx, c, topic); err != nil {
			return nil, err
		}
		if there, err := r.isThere(ctx, c); err != nil {
			return nil, err
		} else if there {
			all = append(all, r)
		}
	}
	for _, receiver := range described.Receivers {
		all = append(all, Remains{Topic: receiver, Inputs: inputs})
	}
	return all, nil
}

// isThere reports whether the topic may still have some of the rows.
func (r Remains) isThere(ctx context.Context, c *client.Client) (bool, error) {
	if r.End == nil {
		return true, nil
	}
	start, err := outputs.MarkStart(ctx, c, r.Topic)
	return start == nil || !start.Reaches(*r.End), err
}

// KeepRemains stores the Remains of a pipeline that is about to be deleted.
func KeepRemains(ctx context.Context, c *client.Client, pipeline string, all []Remains) error {
	byTopic := map[string]any{}
	for _, r := range all {
		byTopic[r.Topic] = r
	}
	return keep(ctx, c, pipeline+topicname.DeletedSuffix, byTopic)
}

// DeletedWriters returns, for each of the topics or receivers, the deleted pipelines whose rows may still be there.
func DeletedWriters(ctx context.Context, c *client.Client, topics []string) (map[string][]string, error) {
	listed, err := c.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	writers := map[string][]string{}
	for _, t := range listed {
		deleted, ok := strings.CutSuffix(t.Name, topicname.DeletedSuffix)
		if !ok || !IsPipelineName(deleted) {
			continue
		}
		all, err := keptRemains(ctx, c, deleted)
		if err != nil {
			return nil, err
		}
		for _, r := range all {
			if !slices.Contains(topics, r.Topic) {
				continue
			}
			if there, err := r.isThere(ctx, c); err != nil {
				return nil, err
			} else if there {
				writers[r.Topic] = append(writers[r.Topic], deleted)
			}
		}
	}
	return writers, nil
}

// keptRemains returns what KeepRemains has stored, or nothing if ACLs hide it.
func keptRemains(ctx context.Context, c *client.Client, pipeline string) (all []Remains, _ error) {
	values, err := kept(ctx, c, pipeline+topicname.DeletedSuffix)
	if errors.Is(err, client.ErrNotAuthorized) {
		return nil, nil
	}
	for _, value := range values {
		var r Remains
		if json.Unmarshal(value, &r) == nil {
			all = append(all, r)
		}
	}
	return all, err
}
