package intake

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/wait"
)

const (
	defaultMaxBacklog = 1 << 30
	// sampleRecords is how many records are sampled to estimate the mean size of the records that this worker has not
	// written.
	sampleRecords = 256
	// appendTimeout is how long an append waits before the wait counts as an outage.
	appendTimeout = 5 * time.Second
	// staleAfter is the age at which a view no longer shows that the running version has the source, as
	// on a worker that was frozen.
	staleAfter = 3 * refreshEvery
)

var (
	errNotRunning = errors.New("the running version of the pipeline has no such source, or has not started yet")
	errFull       = errors.New("its intake has reached max_backlog")
	errNoAnswer   = errors.New("the log does not answer")
)

// queue is what a worker knows of one intake.
//
// The log counts offsets, not bytes. So the backlog is the bytes of this worker's unread appends, and for
// all other unread offsets the mean size of the first unread records.
type queue struct {
	node        *dsl.Node
	plan        *plan.Plan
	client      *client.Client
	maxBacklog  int64
	wantRefresh wait.Signal
	connected   atomic.Bool

	mu      sync.Mutex // guards the rest
	now     view
	changed chan struct{} // closed by each update
	appends []span        // this worker's unread appends; all appends between two updates share one span
	merging bool          // the last span began after the last update, so appended extends it
}

// view is a snapshot of an intake's state. Its Topic is empty if the running version of the pipeline lacks the intake.
type view struct {
	plan.Intake
	seen    time.Time // when the last epoch was read
	backlog int64     // bytes
	written int64     // the offset after this worker's last record
}

// span is the size of one or more appends: the offset after them, how many offsets they take, and the bytes of their
// records.
type span struct{ end, offsets, bytes int64 }

func newQueue(n *dsl.Node, p *plan.Plan, c *client.Client, hurry wait.Signal) *queue {
	return &queue{node: n, plan: p, client: c, maxBacklog: cmp.Or(n.Source.Intake.MaxBacklog, defaultMaxBacklog), wantRefresh: hurry, changed: make(chan struct{})}
}

// Topic implements connector.IntakeReading.
func (q *queue) Topic() string { return q.plan.IntakeOf(q.node) }

// Connected implements connector.IntakeReading.
func (q *queue) Connected() bool { return q.connected.Load() }

func (q *queue) view() view {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.now
}

// await returns the first view that is ready, or the latest view if ctx ends.
func (q *queue) await(ctx context.Context, ready func(view) bool) (view, error) {
	for {
		q.mu.Lock()
		now, changed := q.now, q.changed
		q.mu.Unlock()
		if ready(now) {
			return now, nil
		}
		q.wantRefresh.Notify()
		select {
		case <-changed:
		case <-ctx.Done():
			return now, ctx.Err()
		}
	}
}

// awaitRoom waits until records may be appended. If ctx ends first, it returns the reason why they may not.
func (q *queue) awaitRoom(ctx context.Context) (topic string, obstacle error) {
	at, _ := q.await(ctx, func(v view) bool {
		obstacle = q.obstacle(v)
		return obstacle == nil
	})
	return at.Topic, obstacle
}

// obstacle returns why nothing can be appended, or nil.
func (q *queue) obstacle(v view) error {
	switch {
	case time.Since(v.seen) > staleAfter:
		return errNoAnswer
	case v.Topic == "":
		return errNotRunning
	case v.backlog >= q.maxBacklog:
		return errFull
	}
	return nil
}

// appended counts records that this worker has stored.
func (q *queue) appended(s span) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.now.backlog, q.now.written = q.now.backlog+s.bytes, s.end
	if !q.merging {
		q.appends, q.merging = append(q.appends, span{}), true
	}
	last := &q.appends[len(q.appends)-1]
	*last = span{s.end, last.offsets + s.offsets, last.bytes + s.bytes}
}

// update stores what the last epoch has recorded of the intake, measures the backlog, and wakes the callers of await.
func (q *queue) update(ctx context.Context, at plan.Intake, seen time.Time) error {
	unread, mean, err := q.measure(ctx, at)
	if err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if at.Topic != q.now.Topic {
		q.appends, q.now.written = nil, 0
	}
	q.appends, q.merging = slices.DeleteFunc(q.appends, func(s span) bool { return s.end <= at.Read }), false
	var own span
	for _, s := range q.appends {
		own.offsets, own.bytes = own.offsets+s.offsets, own.bytes+s.bytes
	}
	q.now = view{at, seen, own.bytes + max(unread-own.offsets, 0)*mean, q.now.written}
	close(q.changed)
	q.changed = make(chan struct{})
	return nil
}

// measure returns the number of unread offsets, and the mean size of the first records among them.
func (q *queue) measure(ctx context.Context, at plan.Intake) (unread, mean int64, err error) {
	if at.Topic == "" {
		return 0, 0, nil
	}
	start, end, err := extent(ctx, q.client, at.Topic, client.LastStable)
	if err != nil {
		return 0, 0, err
	}
	from := max(start, at.Read)
	var records, bytes int64
	err = scan(ctx, q.client, at.Topic, from, min(end, from+sampleRecords), func(r *record.Record) bool {
		records, bytes = records+1, bytes+storedSize(r)
		return bytes < scanBytes
	})
	return end - from, bytes / max(records, 1), err
}

var (
	_ connector.LogOrigin     = (*queue)(nil)
	_ connector.IntakeReading = (*queue)(nil)
)
