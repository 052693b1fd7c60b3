package shard

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
)

// publishOutdated records for queries which of a sink's records are outdated: provisional rows that turned out wrong,
// and that the open epoch has dropped from the ledgers. It writes to the status topic within the transaction, because
// after an abort the next run may find the rows right after all.
func (l *ledgers) publishOutdated(ctx context.Context) error {
	for n, stream := range l.streams {
		rows := stream.TakeOutdated()
		if len(rows) == 0 || n.Kind != dsl.Sink || n.Sink.Topic == "" || n.Schema == dsl.ErrorSchema {
			continue
		}
		status := l.plan.StatusTopic()
		rights, err := l.client.TopicRights(ctx, status)
		if err != nil {
			return err
		}
		if r := rights[status]; r.Missing || r.Allowed&client.WriteOperation == 0 { // no query can find the sink then
			continue
		}
		end, err := outputs.MarkEnd(ctx, l.client, n.Sink.Topic)
		if err != nil {
			return fmt.Errorf("sink %s: find the end of its topic: %w", n.Name, err)
		}
		if end == nil {
			continue
		}
		w := l.txn.NewWriter(ctx)
		for key, value := range outputs.OutdatedRecords(n.Sink.Topic, n.Name, l.last.Number.Load()+1, *end, rows) {
			if err := w.Append(status, 0, time.Now().UnixMilli(), []byte(key), value); err != nil {
				return fmt.Errorf("sink %s: publish its outdated rows: %w", n.Name, err)
			}
		}
	}
	return nil
}
