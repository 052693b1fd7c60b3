package statuslog

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/outputs"
	"github.com/millrace/millrace/internal/shell"
)

// outputsRecord is the last record under outputs.Key.
type outputsRecord struct {
	value string
	next  int64 // the offset after it
}

// PrepareOutputs finds where this version's rows begin in the topics of its sinks. Call it after fencing shard 0, and
// before writing any result. rewinds and losses are those of the last epoch. If they are news, it writes the record at
// once, since a query must not see a result twice even if this worker crashes after its first commit.
func (r *Reporter) PrepareOutputs(ctx context.Context, rewinds outputs.Rewinds, losses outputs.Losses) error {
	if r.Mute {
		return nil
	}
	r.standing = nil // another worker may have had the shard
	last := r.Board().outputs
	if r.succeeds == nil || *r.succeeds != last || !reflect.DeepEqual(r.rewinds, rewinds) { // or an earlier attempt may have written results
		if err := r.succeed(ctx, last, rewinds); err != nil {
			return err
		}
	}
	return r.publish(ctx, losses)
}

// UpdateLosses makes the outputs show other losses than PrepareOutputs got. The same goroutine calls both.
func (r *Reporter) UpdateLosses(ctx context.Context, losses outputs.Losses) error {
	if r.Mute || len(losses)+len(r.sinkLosses) == 0 || reflect.DeepEqual(r.sinkLosses, losses) {
		return nil
	}
	defer r.Progress.Changed.Notify() // for describeOutputs
	return r.publish(ctx, losses)
}

// publish completes the run's outputs, and writes them if that cannot wait for describeOutputs.
func (r *Reporter) publish(ctx context.Context, losses outputs.Losses) error {
	last, described := r.Board().outputs, outputs.WithLosses(r.succeeded, losses)
	r.sinkLosses = losses
	r.mu.Lock()
	r.described = described
	r.mu.Unlock()
	if !outputs.IsUrgent([]byte(last.value), described) {
		return nil
	}
	if !r.turn.Acquire(ctx) {
		return ctx.Err()
	}
	defer r.turn.Release()
	err := r.Write(ctx, r.Client, Entry{outputs.Key, json.RawMessage(described)})
	if err == nil {
		r.replaced = &last
	}
	return r.tolerate(ctx, err)
}

func (r *Reporter) succeed(ctx context.Context, last outputsRecord, rewinds outputs.Rewinds) error {
	value, changed, err := outputs.Succeed(ctx, r.Client, []byte(last.value), r.Outputs, rewinds)
	if err != nil {
		return fmt.Errorf("find the ends of the sinks' topics: %w", err)
	}
	for _, s := range changed {
		r.Logger.Warn("the sink's keys, windows or format have changed, so queries and charts leave out the topic's earlier records; "+
			"if results are missing, use "+shell.Rewind(r.Pipeline, "earliest"), "sink", s.Name, "topic", s.Topic)
	}
	r.succeeds = &last
	r.rewinds = rewinds
	r.succeeded = value
	return nil
}

// TookOver makes the run describe its outputs. Call it once it has taken over shard 0: a standby, or a version
// that is then refused, must not replace the description of what the topics hold.
func (r *Reporter) TookOver() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tookOver = r.led
	r.Progress.Changed.Notify()
}

// describeOutputs writes the run's outputs if the topic has others, unless a later run has got shard 0. A worker that
// wakes from a freeze can overwrite its successor's record, which the successor then writes again. The caller has the turn.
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
	case r.replaced != nil && *r.replaced == board.outputs: // its own record has not come back yet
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
