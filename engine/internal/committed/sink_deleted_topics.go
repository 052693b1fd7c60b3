package committed

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
)

// CheckStreamTopics fails if a sink writes a stream to a topic that has been deleted since the pipeline's last version
// wrote to it. Creating an empty topic would hide the loss, could give it another number of partitions, and would block a
// restore from a backup. Topics of tables are not checked, since a table is written again in full.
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
