package connectortest

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/wait"
)

// errFenced is what a replaced receiver gets from Append.
var errFenced = connectors.Transient(errors.New("a successor has taken the intake over"))

// Inbox is an intake in memory, for the tests of a connectors.IntakePlan:
//
//	box := connectortest.NewInbox()
//	r := box.Start(t, plan, env)
//	records := r.Await(3)
type Inbox struct {
	uid connectors.UID

	mu      sync.Mutex // guards the rest
	records []connectors.IntakeRecord
	cursor  []byte
	owner   *Receiver
	around  func(r *Receiver, store func() error) error
}

// NewInbox returns an empty intake.
func NewInbox() *Inbox { return &Inbox{uid: connectors.NewUID()} }

// Records returns what is stored so far.
func (b *Inbox) Records() []connectors.IntakeRecord {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.records)
}

// Values returns the values of Records.
func (b *Inbox) Values() (values []string) {
	for _, r := range b.Records() {
		values = append(values, string(r.Value))
	}
	return values
}

// Around makes every Append call do, which may wait, fail, or call store. Nil ends that.
func (b *Inbox) Around(do func(r *Receiver, store func() error) error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.around = do
}

// Receiver is one call of IntakePlan.Receive.
type Receiver struct {
	t      testing.TB
	box    *Inbox
	push   bool
	cancel context.CancelFunc
	ended  chan struct{}
	err    error // read after ended is closed

	// These are guarded by box.mu:
	cursor    []byte
	connected bool
	outage    error
}

// Start calls Receive, with Ownership and Health added to env. Unless the plan is Push, that fences all
// earlier receivers. The call ends with the test.
func (b *Inbox) Start(t testing.TB, plan *connectors.IntakePlan, env connectors.Env) *Receiver {
	ctx, cancel := context.WithCancel(t.Context())
	r := &Receiver{t: t, box: b, push: plan.Push, cancel: cancel, ended: make(chan struct{})}
	b.mu.Lock()
	b.owner, r.cursor = r, b.cursor
	b.mu.Unlock()
	go func() {
		defer close(r.ended)
		r.err = plan.Receive(ctx, env.WithService(services{r}), services{r})
	}()
	t.Cleanup(func() { _ = r.Stop() })
	return r
}

// Await waits until the inbox has n records, and returns all.
func (r *Receiver) Await(n int) []connectors.IntakeRecord {
	r.t.Helper()
	r.until("records", func() bool { return len(r.box.records) >= n })
	return r.box.Records()
}

// AwaitConnected waits until the last report is that there is no outage.
func (r *Receiver) AwaitConnected() {
	r.t.Helper()
	r.until("Health.Outage(nil)", func() bool { return r.connected })
}

// AwaitOutage waits until the last report is an outage, and returns it.
func (r *Receiver) AwaitOutage() (outage error) {
	r.t.Helper()
	r.until("an outage", func() bool {
		outage = r.outage
		return outage != nil
	})
	return outage
}

// until calls holds with the lock held.
func (r *Receiver) until(what string, holds func() bool) {
	r.t.Helper()
	testwait.Until(r.t, what, func() bool {
		r.t.Helper()
		ended := r.hasEnded()
		r.box.mu.Lock()
		ok := holds()
		r.box.mu.Unlock()
		if ended && !ok {
			r.t.Fatalf("Receive has returned while the test waits for %s: %v", what, r.err)
		}
		return ok
	})
}

func (r *Receiver) hasEnded() bool { return wait.Ready(r.ended) }

// Wait returns the result of Receive.
func (r *Receiver) Wait() error {
	r.t.Helper()
	testwait.Receive(r.t, "Receive to return", r.ended)
	return r.err
}

// Stop ends the context of Receive, and returns its result.
func (r *Receiver) Stop() error {
	r.t.Helper()
	r.cancel()
	return r.Wait()
}

// services is the Intake, Ownership and Health of a receiver.
type services struct{ *Receiver }

func (s services) Append(_ context.Context, records []connectors.IntakeRecord, cursor []byte) error {
	s.box.mu.Lock()
	around := s.box.around
	s.box.mu.Unlock()
	store := func() error { return s.store(records, cursor) }
	if around != nil {
		return around(s.Receiver, store)
	}
	return store()
}

func (s services) store(records []connectors.IntakeRecord, cursor []byte) error {
	b := s.box
	b.mu.Lock()
	defer b.mu.Unlock()
	if !s.push && b.owner != s.Receiver {
		return errFenced
	}
	for _, r := range records {
		c := connectors.IntakeRecord{Value: bytes.Clone(r.Value), Head: bytes.Clone(r.Head), Fault: r.Fault}
		for _, p := range r.Parts {
			c.Parts = append(c.Parts, connectors.IntakePart{Name: bytes.Clone(p.Name), Value: bytes.Clone(p.Value)})
		}
		b.records = append(b.records, c)
	}
	if cursor != nil {
		b.cursor = bytes.Clone(cursor)
		s.cursor = b.cursor
	}
	return nil
}

func (s services) Cursor() []byte {
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	return s.cursor
}

func (s services) UID(context.Context) (connectors.UID, error) { return s.box.uid, nil }

func (s services) Confirm(context.Context) error { return s.store(nil, nil) }

func (s services) Outage(err error) {
	s.box.mu.Lock()
	defer s.box.mu.Unlock()
	s.connected, s.outage = err == nil, err
}

func (services) Backlog(int64)         {}
func (services) Snapshot(int64, int64) {}
