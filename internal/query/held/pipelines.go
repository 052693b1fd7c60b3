package held

import (
	"context"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
)

// maxPipelines bounds those that a Store remembers.
const maxPipelines = 4096

// pipeline is what a Store has read of a pipeline.
type pipeline struct {
	outputs outputs.Reader
	commits outputs.Commits
}

// Outputs is outputs.Read. It uses what earlier queries have read only if cluster may read that too. s may be nil.
func (s *Store) Outputs(ctx context.Context, cluster client.Cluster, name string) (*outputs.Outputs, error) {
	status := name + topicname.StatusSuffix
	shared := ShareMetadata(cluster, status)
	if s == nil || !CanRead(ctx, shared, status) {
		return outputs.Read(ctx, cluster, name)
	}
	return s.pipeline(name).outputs.Read(ctx, shared)
}

// Commits returns what is known of a pipeline's commits. Changes are forgotten if s is nil.
func (s *Store) Commits(name string) *outputs.Commits {
	if s == nil {
		return &outputs.Commits{}
	}
	return &s.pipeline(name).commits
}

func (s *Store) pipeline(name string) *pipeline {
	if s.pipelines[name] == nil {
		if len(s.pipelines) == maxPipelines {
			clear(s.pipelines)
		}
		s.pipelines[name] = &pipeline{outputs: outputs.Reader{Pipeline: name}}
	}
	return s.pipelines[name]
}

// CanRead reports whether the brokers let cluster read all of the topics now.
func CanRead(ctx context.Context, cluster client.Cluster, topics ...string) bool {
	if len(topics) == 0 {
		return true
	}
	rights, err := client.New(cluster, client.Options{}).TopicRights(ctx, topics...)
	for _, topic := range topics {
		if err != nil || rights[topic].Missing || rights[topic].Allowed&client.ReadOperation == 0 {
			return false
		}
	}
	return true
}
