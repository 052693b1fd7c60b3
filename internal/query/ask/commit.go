package ask

import (
	"context"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// commit holds the ends of a pipeline's sinks at one of its commits.
type commit struct {
	topics []string
	ends   logrange.Offsets
	sought bool
}

// shareCommits gives the inputs that are sinks of one pipeline the same commit.
func shareCommits(inputs ...*Plan) {
	byPipeline := map[string]*commit{}
	for _, in := range inputs {
		if in.sink() == nil || in.env.Follow {
			continue
		}
		t := in.topic
		if byPipeline[t.outputs.Pipeline] == nil {
			byPipeline[t.outputs.Pipeline] = &commit{}
		}
		t.commit = byPipeline[t.outputs.Pipeline]
		t.commit.topics = append(t.commit.topics, t.name)
	}
}

// findBounds sets the starts and ends of the topic's partitions.
func (p *Plan) findBounds(ctx context.Context, partitions []client.TopicPartition) (err error) {
	t, c := p.topic, p.topic.commit
	if t.starts, err = t.client.ListOffsets(ctx, client.Earliest, partitions...); err != nil {
		return err
	}
	if c != nil && !c.sought && len(partitions)+len(c.topics) > 2 {
		c.sought = true
		var doubt string
		if c.ends, doubt = p.env.Memory.Commits(t.outputs.Pipeline).Find(ctx, t.client, t.outputs, c.topics); doubt != "" {
			p.notef("the answer can mix commits of pipeline %s, because %s", t.outputs.Pipeline, doubt)
		}
	}
	if c == nil || c.ends == nil {
		t.ends, err = t.client.ListOffsets(ctx, client.LastStable, partitions...)
		return err
	}
	t.ends = logrange.Offsets{}
	for tp, start := range t.starts {
		t.ends[tp] = max(start, c.ends[tp])
	}
	return nil
}
