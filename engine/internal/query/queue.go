package query

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/operators"
)

// errClosed ends the requests in the queue of a task that has stopped answering.
var errClosed = errors.New("the task has ended")

// Queue holds the requests that wait for one task. Service bounds their number.
type Queue struct {
	wake func() // makes the task call Answer, if it is idle
	idle atomic.Bool

	mu          sync.Mutex
	session     *session // nil before Service.Open and after Service.Close
	gets, scans []*request
}

// request is work that a caller asks the task to do. Answer or attach closes done after removing the request from the
// queue. A caller that gives up removes it without closing done.
type request struct {
	run   func(op operators.Operator, deadline time.Time) error
	done  chan struct{}
	epoch uint64
	err   error
}

// NewQueue returns a queue that calls wake when a request arrives.
func NewQueue(wake func()) *Queue { return &Queue{wake: wake} }

// SetIdle records whether the task would answer a request at once.
func (q *Queue) SetIdle(idle bool) { q.idle.Store(idle) }

// Answer runs waiting requests for about the given time, and reports whether some remain. The
// operator's state must be as of the last commit. Look-ups go first, but one scan always has its
// turn, so neither kind starves the other.
func (q *Queue) Answer(op operators.Operator, budget time.Duration) (more bool) {
	for _, list := range [...]*[]*request{&q.gets, &q.scans} {
		deadline := time.Now().Add(budget / 2)
		for r, s := q.pop(list); r != nil; r, s = q.pop(list) {
			r.err = errClosed
			if !s.lost() {
				r.epoch, r.err = s.epoch(), r.run(op, deadline)
			}
			close(r.done)
			if time.Now().After(deadline) {
				break
			}
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.gets)+len(q.scans) > 0
}

func (q *Queue) pop(list *[]*request) (*request, *session) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(*list) == 0 {
		return nil, nil
	}
	r := (*list)[0]
	*list = slices.Delete(*list, 0, 1)
	return r, q.session
}

// do queues run for the task and waits. It returns the epoch whose state run has read. If ctx ends first, run may still
// be called.
func (q *Queue) do(ctx context.Context, scan bool, run func(operators.Operator, time.Time) error) (epoch uint64, err error) {
	r, list := &request{run: run, done: make(chan struct{})}, &q.gets
	if scan {
		list = &q.scans
	}
	q.mu.Lock()
	if q.session == nil {
		q.mu.Unlock()
		return 0, errClosed
	}
	*list = append(*list, r)
	q.mu.Unlock()
	q.wake()
	select {
	case <-r.done:
		return r.epoch, r.err
	case <-ctx.Done():
		q.mu.Lock()
		defer q.mu.Unlock()
		*list = slices.DeleteFunc(*list, func(other *request) bool { return other == r })
		return 0, ctx.Err()
	}
}

// attach lets the queue accept the requests of a session, or with nil of none. It ends all waiting requests with
// errClosed.
func (q *Queue) attach(s *session) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range slices.Concat(q.gets, q.scans) {
		r.err = errClosed
		close(r.done)
	}
	q.session = s
	q.gets = nil
	q.scans = nil
}
