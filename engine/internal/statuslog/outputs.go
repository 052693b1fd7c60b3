package statuslog

import (
	"context"
	"encoding/json"
	"time"

	"github.com/millrace/millrace/internal/outputs"
)

// outputsRecord is the last record under outputs.Key.
type outputsRecord struct {
	value string
	next  int64 // the offset after it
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
	tookOver := r.tookOver
	r.mu.Unlock()
	board := r.Board()
	switch leader, _ := board.Leader(); {
	case board.outputs.value == string(r.Outputs):
		r.replaced = nil
	case time.Since(r.deniedAt) < backoff.Max:
	case tookOver == 0 || leader.Led > tookOver || leader.Led == tookOver && leader.Key != r.key:
	case r.replaced != nil && *r.replaced == board.outputs: // its own record has not come back yet
	default:
		entry := Entry{Key: outputs.Key}
		if r.Outputs != nil {
			entry.Value = json.RawMessage(r.Outputs)
		}
		if r.send(ctx, []Entry{entry}) {
			r.replaced = &board.outputs
		}
	}
}
