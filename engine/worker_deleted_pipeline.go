package engine

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/kafka/client"
)

// stopIfDeleted ends the run of a worker whose pipeline was deleted while the worker was frozen or cut off. The worker
// would otherwise recreate the topics and repeat all output. The run ends without an error, because after an error a
// supervisor would restart the worker, with the same effect.
//
// If the status topic still exists, the pipeline was not deleted but has lost its splits topic, which the take-over
// reports.
func (w *groupMembership) stopIfDeleted(ctx context.Context) error {
	s := w.shard
	if _, err := s.Client.DescribeTopic(ctx, s.Plan.SplitsTopic()); !errors.Is(err, client.ErrUnknownTopic) {
		return nil // creating the topics reports any other error
	}
	if _, err := s.Client.DescribeTopic(ctx, w.reporter.Name()); !errors.Is(err, client.ErrUnknownTopic) && !errors.Is(err, client.ErrNotAuthorized) {
		return err
	}
	s.Logger.Warn("the pipeline was deleted, so this worker stops; if it is started again, it begins from scratch and writes all results again")
	w.group.halt()
	return shard.ErrStopped
}
