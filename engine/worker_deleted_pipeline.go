package engine

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/log/client"
)

// stopIfDeleted ends the run of a worker whose pipeline was deleted while it was frozen or cut off. It would otherwise
// create the topics again and repeat all output. That is no failure, after which a supervisor would do just that.
//
// If the status topic is still there, the splits topic was merely lost, and the take-over explains that.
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
