package intake

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

// trimEvery is the time between two trims, unless an intake keeps its records for less.
const trimEvery = time.Minute

// trim deletes the records that were read and are older than Keep, until ctx ends.
//
// It uses only epochs that were committed during this leadership. If the user has rewound the offsets, an earlier epoch
// counts records as read that are now unread.
func (s *Set) trim(ctx context.Context, q *queue) {
	if confirm(ctx, s.Connector(q.node)) != nil {
		<-ctx.Done()
		return
	}
	// The splits topic shows a commit a moment after it has ended.
	began, keep := time.Now().Add(refreshEvery), q.node.Source.Intake.Keep
	for pause := 2 * refreshEvery; wait.For(ctx, pause) == nil; pause = min(max(keep, refreshEvery), trimEvery) {
		at := q.view()
		if at.seen.Before(began) || at.Topic == "" {
			continue
		}
		if err := q.deleteOld(ctx, at, time.Now().Add(-keep)); err != nil && ctx.Err() == nil {
			s.Logger.Warn("could not trim an intake; trying again later", "topic", at.Topic, "error", err)
		}
	}
}

func (q *queue) deleteOld(ctx context.Context, at view, oldest time.Time) error {
	start, before, err := extent(ctx, q.client, at.Topic, client.AtTimestamp(oldest.UnixMilli()))
	if before = min(before, at.Read); err != nil || before <= start {
		return err
	}
	if !q.node.Source.Intake.Push {
		_, cursor, err := q.lastCursor(ctx, at.Topic, client.LastStable)
		if before = min(before, cursor); err != nil || before <= start {
			return err
		}
	}
	return q.client.Trim(ctx, client.TopicPartition{Topic: at.Topic}, before)
}
