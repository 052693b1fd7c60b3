// Package ownership implements connectors.Ownership. It carries the connectors' questions to the
// coordinator, whose commits answer them. It writes nothing itself.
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

// ErrLost ends a term. It is transient: the worker may get the pipeline back.
var ErrLost = connectors.Transient(errors.New("this worker no longer runs the pipeline"))

// Owner knows whether the worker is in a term: the time from a completed take-over until another
// worker may have taken over. Questions wait for a term to begin, and fail if it ends without an answer.
//
// Await and Of may be called from any goroutine. The other methods belong to the coordinator.
type Owner struct {
	wakeup wait.Signal // of the coordinator

	mu      sync.Mutex
	term    *term              // nil between terms
	changed chan struct{}      // closed and replaced when a term begins or a commit has answered
	users   map[*dsl.Node]bool // the nodes that have asked in this term
}

// term is guarded by Owner.mu.
type term struct {
	done            chan struct{}                // closed at its end
	uids            map[*dsl.Node]connectors.UID // committed
	asked, answered uint64                       // counts of questions
}

// Questions is what a commit answers: all that was asked before it began.
type Questions struct {
	// Users are the nodes that must have a UID afterwards.
	Users []*dsl.Node

	term  *term
	asked uint64
}

// New returns an owner between terms. It notifies wakeup when it wants a commit.
func New(wakeup wait.Signal) *Owner {
	return &Owner{wakeup: wakeup, changed: make(chan struct{}), users: map[*dsl.Node]bool{}}
}

// Begin begins a term with the committed UIDs, unless one has begun.
func (o *Owner) Begin(uids map[*dsl.Node]connectors.UID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.term == nil {
		o.term = &term{done: make(chan struct{}), uids: uids}
		o.broadcast()
	}
}

// End ends the term, if any, and returns the nodes that have relied on it.
func (o *Owner) End() []*dsl.Node {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.term == nil {
		return nil
	}
	users := slices.Collect(maps.Keys(o.users))
	close(o.term.done)
	o.term = nil
	clear(o.users)
	return users
}

// Wanted reports whether a question waits for a commit.
func (o *Owner) Wanted() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.term != nil && o.term.asked > o.term.answered
}

// Questions is called when a commit begins.
func (o *Owner) Questions() Questions {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.term == nil || o.term.asked == o.term.answered {
		return Questions{}
	}
	return Questions{slices.Collect(maps.Keys(o.users)), o.term, o.term.asked}
}

// Answer is called once that commit has succeeded. uids returns the UIDs that are now committed.
func (o *Owner) Answer(q Questions, uids func() map[*dsl.Node]connectors.UID) {
	if q.term == nil {
		return
	}
	committed := uids()
	o.mu.Lock()
	defer o.mu.Unlock()
	q.term.uids, q.term.answered = committed, q.asked
	o.broadcast()
}

func (o *Owner) broadcast() {
	close(o.changed)
	o.changed = make(chan struct{})
}

// Await waits for a term. The result is canceled with ctx, and with ErrLost when the term ends.
func (o *Owner) Await(ctx context.Context) (context.Context, error) {
	var t *term
	err := o.until(ctx, nil, func() bool {
		t = o.term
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

// until waits until done, which it calls with the lock held, or until lost is closed.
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

// ask returns the node's UID. It waits for a commit if there is none yet, or if confirm is set.
func (s service) ask(ctx context.Context, confirm bool) (uid connectors.UID, err error) {
	o := s.owner
	var t *term
	var question uint64
	err = o.until(ctx, nil, func() bool {
		if t = o.term; t == nil {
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
