package coord

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/core"
)

// KafkaError maps a Host.Call error to the client's error, or a context error to nil.
//
// After a reset the request's outcome is unknown. NOT_COORDINATOR makes the client
// rediscover the coordinator and retry, which is safe for every coordinator request.
func KafkaError(err error) *kerr.Error {
	switch {
	case errors.Is(err, ErrLoading), errors.Is(err, core.ErrBusy):
		return kerr.CoordinatorLoadInProgress
	case errors.Is(err, ErrUnavailable), errors.Is(err, kerr.NotEnoughReplicas), errors.Is(err, kerr.NotEnoughReplicasAfterAppend):
		return kerr.CoordinatorNotAvailable
	case errors.Is(err, ErrNotLeader), errors.Is(err, core.ErrReset), errors.Is(err, core.ErrClosed):
		return kerr.NotCoordinator
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return nil
	}
	return kerr.UnknownServerError
}

// deposed reports whether a Log failed because its leader epoch ended, which is routine.
func deposed(err error) bool {
	return errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.FencedLeaderEpoch)
}
