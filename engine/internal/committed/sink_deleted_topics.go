package committed

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/log/client"
)

// CheckStreamTopics fails if the topic of a stream is gone that the pipeline's last version wrote too. An empty topic in
// its place would hide the loss, could have other partitions, and would stand in the way of a restore. A table's topic
// loses nothing, since the table is written again.
func (l *Log) CheckStreamTopics(ctx context.Context) error {
	for _, t := range l.plan.Topics() {
		if !t.Writes || t.Table || t.Own {
			continue
		}
		switch _, err := l.client.DescribeTopic(ctx, t.Name); {
		case err == nil:
			continue
		case !errors.Is(err, client.ErrUnknownTopic):
			return err
		}
		last, err := outputs.Read(ctx, l.client.Cluster(), l.plan.Graph.Name)
		if errors.Is(err, outputs.ErrNone) || errors.Is(err, outputs.ErrInvalid) || errors.Is(err, client.ErrNotAuthorized) {
			return nil
		}
		if err != nil {
			return err
		}
		if slices.ContainsFunc(last.Sinks, func(s outputs.Sink) bool { return s.Topic == t.Name && !s.Table }) {
			return fmt.Errorf("topic %s was deleted after pipeline %s began to write it; if that was a mistake, bring it back from a backup (`millrace cluster restore --help`); "+
				"to continue without its records, run `millrace topic create %[1]s`, with --partitions if it had several", t.Name, l.plan.Graph.Name)
		}
	}
	return nil
}
