package ask

import (
	"context"

	"github.com/millrace/millrace/internal/onengine/held"
	"github.com/millrace/millrace/internal/outputs"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
)

// maxRemembered bounds the pipelines of a Memory.
const maxRemembered = 4096

// Memory is what a process keeps from one query to the next: the rows of sinks, and what it has read of their pipelines.
// It serves one query at a time. Those can have different rights, so each asks the brokers before it uses anything.
type Memory struct {
	rows      *held.Store
	pipelines map[string]*remembered
}

// remembered is what a Memory has of a pipeline.
type remembered struct {
	outputs outputs.Reader
	commits outputs.Commits
}

// NewMemory returns a memory whose rows take at most rowBytes.
func NewMemory(rowBytes int64) *Memory {
	return &Memory{rows: held.NewStore(rowBytes), pipelines: map[string]*remembered{}}
}

// Outputs is outputs.Read. m may be nil.
func (m *Memory) Outputs(ctx context.Context, cluster client.Cluster, pipeline string) (*outputs.Outputs, error) {
	status := pipeline + topicname.StatusSuffix
	shared := shareMetadata(cluster, status)
	if m == nil || !CanRead(ctx, shared, status) {
		return outputs.Read(ctx, cluster, pipeline)
	}
	return m.of(pipeline).outputs.Read(ctx, shared)
}

// of returns what is known of a pipeline. Changes are forgotten if m is nil.
func (m *Memory) of(pipeline string) *remembered {
	if m == nil {
		return &remembered{}
	}
	if m.pipelines[pipeline] == nil {
		if len(m.pipelines) == maxRemembered {
			clear(m.pipelines)
		}
		m.pipelines[pipeline] = &remembered{outputs: outputs.Reader{Pipeline: pipeline}}
	}
	return m.pipelines[pipeline]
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
