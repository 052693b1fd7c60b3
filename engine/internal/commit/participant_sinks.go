package commit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/wait"
)

// Sinks is the participant for the sinks that are outside the log and have no outbox.
type Sinks struct {
	NopParticipant
	All  dataflow.Sinks
	Last *committed.Epoch
	// Retriable reports whether an error is transient. Retrying reports a transient error to the user, and returns the
	// time until the retry.
	Retriable func(error) bool
	Retrying  func(cause error, failures int) time.Duration

	handles map[*dsl.Node][]byte // the handles that staged sinks have prepared for the latest commit
}

// Record prepares the staged sinks, and records their handles.
func (s *Sinks) Record(ctx context.Context, e *Epoch) error {
	s.handles = map[*dsl.Node][]byte{}
	for n, sink := range s.All {
		handle, err := sink.Prepare(ctx, e.Outcome.Epoch)
		if err == nil && handle != nil {
			s.handles[n], err = handle, e.Outcome.AddSink(n, handle)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Committed makes a committed epoch's rows visible in all sinks. A sink that writes after the commit holds the only copy
// of its rows now. So while such a sink fails transiently, the pipeline waits and retries, until ctx ends.
func (s *Sinks) Committed(ctx context.Context, _ *Epoch) error {
	var errs []error // one failing sink must not keep the others from delivering
	pending := slices.Collect(maps.Values(s.All))
	for failures := 1; ; failures++ {
		var transient error
		pending = slices.DeleteFunc(pending, func(sink *dataflow.Sink) bool {
			err := sink.Commit(ctx, s.handles[sink.Node])
			if sink.After != nil && s.Retriable(err) || vfs.OutOfFiles(err) {
				transient = errors.Join(transient, err)
				return false
			}
			errs = append(errs, err)
			return true
		})
		if len(pending) == 0 {
			return errors.Join(errs...)
		}
		if wait.For(ctx, s.Retrying(transient, failures)) != nil {
			return errors.Join(append(errs, fmt.Errorf("the rows of the last epoch were not delivered: %w", transient))...)
		}
	}
}

// Aborted lets staged sinks commit the last committed handle, and discards all other rows. It waits while the process is
// out of file descriptors.
func (s *Sinks) Aborted(ctx context.Context) error {
	for n, sink := range s.All {
		err := sink.Recover(ctx, s.Last.Sinks.Handles[n.Name])
		for failures := 1; vfs.OutOfFiles(err) && wait.For(ctx, s.Retrying(err, failures)) == nil; failures++ {
			err = sink.Recover(ctx, s.Last.Sinks.Handles[n.Name])
		}
		if err != nil {
			return err
		}
	}
	return nil
}
