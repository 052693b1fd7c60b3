// Package spans reports a pipeline's epochs and sampled records as OpenTelemetry spans. It does
// not propagate trace contexts: batches carry those, whether or not spans are recorded.
package spans

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// Limits per second. A quiet pipeline can commit 200 epochs per second, and a busy one can read a
// million sampled records. Epochs that fail or have record spans are always reported.
const (
	epochsPerSecond  = 10
	recordsPerSecond = 100 // for each operation
)

// Recorder creates the spans of one pipeline. A nil Recorder records nothing.
//
// Rows are processed in batches and take effect when their epoch commits, so a live span around each row would be costly
// and say little. Instead each task records when it saw a sampled record, and the spans are created once the epoch's
// outcome is known.
//
//  1. A task hands over its pending spans at its barrier or after a failure, so each belongs to the epoch
//     that ends next.
//  2. The number of spans is bounded by time, however many records are sampled.
type Recorder struct {
	tracer   trace.Tracer
	pipeline string

	mu      sync.Mutex
	epochs  quota
	records [len(operations)]quota
	pending []pendingSpan // the record spans of the epoch that is ending
}

// Epoch describes an attempt at an epoch.
type Epoch struct {
	Number      uint64
	Rows        int64
	Began       time.Time
	CommitBegan time.Time // zero if the epoch failed
	Failure     string    // why the epoch failed, without secrets
}

// New returns a pipeline's Recorder, or nil if provider is nil.
func New(provider trace.TracerProvider, pipeline string) *Recorder {
	if provider == nil {
		return nil
	}
	return &Recorder{tracer: provider.Tracer("github.com/millrace/millrace/engine"), pipeline: pipeline}
}

// EndEpoch reports an epoch that has just ended, and its sampled records.
func (r *Recorder) EndEpoch(e Epoch) {
	if r == nil {
		return
	}
	now := time.Now()
	r.mu.Lock()
	notes := r.pending
	r.pending = nil
	wanted := r.epochs.allow(now, epochsPerSecond) || len(notes) > 0 || e.Failure != ""
	r.mu.Unlock()
	if !wanted {
		return
	}
	common := trace.WithAttributes(attribute.String("millrace.pipeline", r.pipeline), attribute.Int64("millrace.epoch", int64(e.Number)))
	end := func(s trace.Span) {
		if e.Failure != "" {
			s.SetStatus(codes.Error, e.Failure)
		}
		s.End(trace.WithTimestamp(now))
	}
	ctx, epoch := r.tracer.Start(context.Background(), "epoch", common, trace.WithTimestamp(e.Began))
	if !e.CommitBegan.IsZero() {
		epoch.SetAttributes(attribute.Int64("millrace.rows", e.Rows))
		_, commit := r.tracer.Start(ctx, "commit", common, trace.WithTimestamp(e.CommitBegan))
		end(commit)
	}
	for _, n := range notes {
		s := n.start(r.tracer, common)
		if epoch.SpanContext().IsSampled() {
			s.AddLink(trace.LinkFromContext(ctx))
		}
		end(s)
	}
	end(epoch)
}

// admit reports whether another record may get a span.
func (r *Recorder) admit(op operation, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.records[op].allow(now, recordsPerSecond)
}

// quota counts events in windows of one second.
type quota struct {
	since time.Time
	used  int
}

func (q *quota) allow(now time.Time, limit int) bool {
	if now.Sub(q.since) >= time.Second {
		*q = quota{since: now}
	}
	q.used++
	return q.used <= limit
}
