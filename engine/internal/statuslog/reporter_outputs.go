package statuslog

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/query/outputs"
)

// This file maintains the record under outputs.Key, which describes to queries what the topics of the pipeline's sinks
// hold; see package outputs.

// outputsRecord is the last record under outputs.Key.
type outputsRecord struct {
	value string
	next  int64 // the offset after the record
}

// PrepareOutputs finds where this version's rows begin in the topics of its sinks. Call it after fencing shard 0, and
// before writing any result. rewinds and history come from the last epoch. If the status topic does not have these
// rewinds yet, PrepareOutputs writes the record at once, since a query must not see a result twice even if this worker
// crashes after its first commit.
func (r *Reporter) PrepareOutputs(ctx context.Context, rewinds outputs.Rewinds, history outputs.History) error {
	if r.Mute {
		return nil
	}
	r.standing = nil // another worker may have had the shard
	last := r.Board().outputs
	if r.baseOutputs == nil || *r.baseOutputs != last || !reflect.DeepEqual(r.rewinds, rewinds) { // only if something has changed, since an earlier attempt may have written results
		if err := r.deriveOutputs(ctx, last, rewinds); err != nil {
			return err
		}
	}
	return r.publishOutputs(ctx, history, outputs.HasRewinds)
}

// TookOver lets the run write the description of its outputs, and writes it at once if queries would otherwise misread
// the results. Call it only after the run has taken over shard 0: a standby, or a version that is then refused, must not
// replace the description of what the topics hold. history is the history after the take-over.
func (r *Reporter) TookOver(ctx context.Context, history outputs.History) error {
	if r.Mute {
		return nil
	}
	err := r.publishOutputs(ctx, history, outputs.Suffices)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tookOver = r.led
	r.Progress.Changed.Notify()
	return err
}

// Committed updates the description of the outputs with the history of an epoch that has committed. Call it from the
// goroutine that calls TookOver.
func (r *Reporter) Committed(ctx context.Context, history outputs.History) {
	if r.Mute || r.baseOutputs == nil || reflect.DeepEqual(r.history, history) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_ = r.publishOutputs(ctx, history, outputs.Suffices) // describeOutputs tries again
	r.Progress.Changed.Notify()
}

// publishOutputs adds history to the description of the run's outputs. It writes the description at once, unless
// suffices reports that the topic's record will do until describeOutputs replaces it.
func (r *Reporter) publishOutputs(ctx context.Context, history outputs.History, suffices func(last, next []byte) bool) error {
	last, described := r.Board().outputs, outputs.WithHistory(r.derivedOutputs, r.Graph, history)
	r.history = history
	r.mu.Lock()
	r.described = described
	r.mu.Unlock()
	if suffices([]byte(last.value), described) {
		return nil
	}
	if !r.writeLock.Acquire(ctx) {
		return ctx.Err()
	}
	defer r.writeLock.Release()
	err := r.Write(ctx, r.Client, Entry{outputs.Key, json.RawMessage(described)})
	if err == nil {
		r.replaced = &last
	}
	return r.tolerate(ctx, err)
}

func (r *Reporter) deriveOutputs(ctx context.Context, last outputsRecord, rewinds outputs.Rewinds) error {
	value, changed, err := outputs.Succeed(ctx, r.Client, []byte(last.value), r.Outputs, rewinds)
	if err != nil {
		return fmt.Errorf("find the ends of the sinks' topics: %w", err)
	}
	for _, s := range changed {
		r.Logger.Warn(s.ReshapeWarning(r.Pipeline), "sink", s.Name, "topic", s.Topic)
	}
	r.baseOutputs = &last
	r.rewinds = rewinds
	r.derivedOutputs = value
	return nil
}

// describeOutputs writes the description of the run's outputs if the topic has a different one, unless a later run has
// got shard 0. A worker that wakes from a freeze can overwrite its successor's record, which the successor then writes
// again. The caller holds r.writeLock.
func (r *Reporter) describeOutputs(ctx context.Context) {
	r.mu.Lock()
	tookOver, described := r.tookOver, r.described
	r.mu.Unlock()
	board := r.Board()
	switch leader, _ := board.Leader(); {
	case board.outputs.value == string(described):
		r.replaced = nil
	case time.Since(r.deniedAt) < backoff.Max:
	case tookOver == 0 || leader.Led > tookOver || leader.Led == tookOver && leader.Key != r.key:
	case r.replaced != nil && *r.replaced == board.outputs: // the record that this run has written has not been read back yet
	default:
		entry := Entry{Key: outputs.Key}
		if described != nil {
			entry.Value = json.RawMessage(described)
		}
		if r.send(ctx, []Entry{entry}) {
			r.replaced = &board.outputs
		}
	}
}
