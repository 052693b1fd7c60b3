package overview

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
)

// Pipelines implements engine.ListPipelines.
func Pipelines(ctx context.Context, cluster client.Cluster) ([]string, error) {
	topics, err := client.New(cluster, client.Options{}).ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	var names, unreported []string
	for _, t := range topics {
		if name, ok := strings.CutSuffix(t.Name, topicname.StatusSuffix); ok && IsPipelineName(name) {
			names = append(names, name)
		} else if name, ok := strings.CutSuffix(t.Name, topicname.SplitsSuffix); ok && IsPipelineName(name) {
			unreported = append(unreported, name)
		}
	}
	if unreported = slices.DeleteFunc(unreported, func(name string) bool { return slices.Contains(names, name) }); len(unreported) > 0 {
		listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, cluster)
		if err == nil {
			err = kerr.ErrorForCode(listed.ErrorCode)
		}
		if err != nil {
			return nil, fmt.Errorf("list groups: %w", err)
		}
		for _, g := range listed.Groups {
			if slices.Contains(unreported, g.Group) {
				names = append(names, g.Group)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// IsPipelineName reports whether a pipeline can have a name.
func IsPipelineName(name string) bool {
	topic := name + topicname.StatusSuffix
	return name != "" && topicname.Valid(topic) && topicname.PipelineOf(topic) == name
}

// UsersOf returns the sorted names of the pipelines that read a topic, and of those whose sinks name it. It lacks the
// pipelines that ACLs hide from the caller.
func UsersOf(ctx context.Context, c *client.Client, topic string) (readers, writers []string, err error) {
	names, err := Pipelines(ctx, c.Cluster())
	if err != nil {
		return nil, nil, fmt.Errorf("list the pipelines: %w", err)
	}
	for _, name := range names {
		reads, err := Reads(ctx, c, name)
		if err != nil {
			return nil, nil, fmt.Errorf("find the topics that pipeline %s reads: %w", name, err)
		}
		if _, has := reads[topic]; has {
			readers = append(readers, name)
		}
	}
	writers, err = withOutputs(ctx, c.Cluster(), names, func(o *outputs.Outputs) bool { return o.Writes(topic) })
	return readers, writers, err
}

// WritersOf returns the pipelines of which any version could write a topic or a receiver, without asking for those in except.
func WritersOf(ctx context.Context, cluster client.Cluster, topic string, except []string) ([]string, error) {
	names, err := Pipelines(ctx, cluster)
	if err != nil {
		return nil, fmt.Errorf("list the pipelines: %w", err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(except, name) })
	return withOutputs(ctx, cluster, names, func(o *outputs.Outputs) bool { return o.MayHaveWritten(topic) })
}

// withOutputs returns those of the pipelines whose outputs pass a test.
func withOutputs(ctx context.Context, cluster client.Cluster, pipelines []string, passes func(*outputs.Outputs) bool) (found []string, _ error) {
	for _, name := range pipelines {
		described, err := describedOutputs(ctx, cluster, name)
		if err != nil {
			return nil, err
		}
		if passes(described) {
			found = append(found, name)
		}
	}
	return found, nil
}

// Writes returns the topics that a pipeline's sinks name. It returns none if their description is missing or hidden.
func Writes(ctx context.Context, cluster client.Cluster, pipeline string) (topics []string, err error) {
	described, err := describedOutputs(ctx, cluster, pipeline)
	if err != nil {
		return nil, err
	}
	for _, sink := range described.Sinks {
		if !slices.Contains(topics, sink.Topic) {
			topics = append(topics, sink.Topic)
		}
	}
	return topics, nil
}

// describedOutputs is like outputs.Read, but a description that is missing or hidden has no sinks.
func describedOutputs(ctx context.Context, cluster client.Cluster, pipeline string) (*outputs.Outputs, error) {
	described, err := outputs.Read(ctx, cluster, pipeline)
	if errors.Is(err, outputs.ErrNone) || errors.Is(err, outputs.ErrInvalid) || errors.Is(err, client.ErrNotAuthorized) {
		return outputs.None(pipeline), nil
	}
	return described, err
}
