// Package ownership implements connectors.Ownership, through which a connector asks for its committed UID, or for proof
// that its worker still runs the pipeline. Such a request is called a question. The package passes questions to the
// shard's coordinator, whose next successful commit answers them. It writes nothing itself.
package ownership

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/wait"
)

// ErrLost ends a leadership. It is transient: the worker may get the pipeline back.
var ErrLost = connectors.Transient(errors.New("this worker no longer runs the pipeline"))

// Owner knows whether the worker has the leadership, which lasts from a completed take-over until another
// worker may have taken over. Questions wait for a leadership to begin, and fail if it ends without an answer.
//
// Await and Of may be called from any goroutine. The other methods belong to the coordinator.
type Owner struct {
	wakeup wait.Signal // wakes the coordinator

	mu         sync.Mutex
	leadership *leadership        // nil while the worker does not lead
	changed    chan struct{}      // closed and replaced when a leadership begins or a commit has answered
	users      map[*dsl.Node]bool // the nodes that have asked in this leadership
}

// leadership is one period in which the worker leads. Its fields are guarded by Owner.mu.
type leadership struct {
	done            chan struct{}                // closed when the leadership ends
	uids            map[*dsl.Node]connectors.UID // the committed UIDs
	asked, answered uint64                       // how many questions have been asked, and answered
}

// Questions is the set of questions that a commit answers: all that were asked before the commit began.
type Questions struct {
	// Users are the nodes that must have a UID afterwards.
	Users []*dsl.Node

	leadership *leadership
	asked      uint64
}

// New returns an owner that does not lead yet. It notifies wakeup when it wants a commit.
func New(wakeup wait.Signal) *Owner {
	return &Owner{wakeup: wakeup, changed: make(chan struct{}), users: map[*dsl.Node]bool{}}
}

// Begin begins a leadership with the committed UIDs. It does nothing if the worker already leads.
func (o *Owner) Begin(uids map[*dsl.Node]connectors.UID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.leadership == nil {
		o.leadership = &leadership{done: make(chan struct{}), uids: uids}
		o.broadcast()
	}
}

// End ends the leadership, if any, and returns the nodes that have relied on it.
func (o *Owner) End() []*dsl.Node {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.leadership == nil {
		return nil
	}
	users := slices.Collect(maps.Keys(o.users))
	close(o.leadership.done)
	o.leadership = nil
	clear(o.users)
	return users
}

// Wanted reports whether a question waits for a commit.
func (o *Owner) Wanted() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.leadership != nil && o.leadership.asked > o.leadership.answered
}

// Questions returns the unanswered questions. The coordinator calls it when a commit begins.
func (o *Owner) Questions() Questions {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.leadership == nil || o.leadership.asked == o.leadership.answered {
		return Questions{}
	}
	return Questions{slices.Collect(maps.Keys(o.users)), o.leadership, o.leadership.asked}
}

// Answer wakes the connectors that asked q, once the commit has succeeded. uids returns the UIDs that are now
// committed.
func (o *Owner) Answer(q Questions, uids func() map[*dsl.Node]connectors.UID) {
	if q.leadership == nil {
		return
	}
	committed := uids()
	o.mu.Lock()
	defer o.mu.Unlock()
	q.leadership.uids, q.leadership.answered = committed, q.asked
	o.broadcast()
}

func (o *Owner) broadcast() {
	close(o.changed)
	o.changed = make(chan struct{})
}

// Await waits until the worker leads. It returns a child of ctx that is canceled with ErrLost when the leadership ends.
func (o *Owner) Await(ctx context.Context) (context.Context, error) {
	var t *leadership
	err := o.until(ctx, nil, func() bool {
		t = o.leadership
		return t != nil
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-t.done:
		case <-ctx.Done():
		}
		cancel(ErrLost)
	}()
	return ctx, nil
}

// until waits until done returns true, and calls it with the lock held. It returns ErrLost if lost is closed first.
func (o *Owner) until(ctx context.Context, lost <-chan struct{}, done func() bool) error {
	for {
		o.mu.Lock()
		ok, changed := done(), o.changed
		o.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-lost:
			return ErrLost
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Of returns the service of one node.
func (o *Owner) Of(n *dsl.Node) connectors.Ownership { return service{o, n} }

type service struct {
	owner *Owner
	node  *dsl.Node
}

// UID implements connectors.Ownership.
func (s service) UID(ctx context.Context) (connectors.UID, error) { return s.ask(ctx, false) }

// Confirm implements connectors.Ownership.
func (s service) Confirm(ctx context.Context) error {
	_, err := s.ask(ctx, true)
	return err
}

// ask returns the node's UID. It waits for a commit if the node has no UID yet, or if confirm is set.
func (s service) ask(ctx context.Context, confirm bool) (uid connectors.UID, err error) {
	o := s.owner
	var t *leadership
	var question uint64
	err = o.until(ctx, nil, func() bool {
		if t = o.leadership; t == nil {
			return false
		}
		o.users[s.node] = true
		if _, known := t.uids[s.node]; confirm || !known {
			t.asked++
			question = t.asked
			o.wakeup.Notify()
		}
		return true
	})
	if err != nil {
		return uid, err
	}
	err = o.until(ctx, t.done, func() bool {
		uid = t.uids[s.node]
		return t.answered >= question
	})
	return uid, err
}

var _ connectors.Ownership = service{}
