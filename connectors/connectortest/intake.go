package connectortest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Intake is a source with an intake under test.
type Intake struct {
	// New returns a source with a new other side. send gives that side a JSON object, which it must offer
	// until the source has taken it. send must not wait for that, and is called only after the source has
	// first connected.
	New func(t *testing.T) (plan *connectors.IntakePlan, send func(value string))
	Env connectors.Env
	// Once is set if the source resumes at its cursor, and so stores no message twice.
	Once bool
}

var errAppend = connectors.Transient(errors.New("the log does not answer"))

// TestIntake checks that
//
//   - a source reports when it is connected, and Receive returns once its context ends;
//   - every message is stored, in order unless the plan is Push;
//   - none is lost if appends fail, if their replies are lost, or if Receive is stopped and called again;
//   - none is lost to a receiver that was frozen in an append and wakes after its successor has stored more.
func TestIntake(t *testing.T, s Intake) {
	t.Run("stores", s.stores)
	t.Run("survives failed appends", s.survivesFailures)
	t.Run("survives a late instance", s.survivesZombie)
}

// exchange is a source with its other side and its intake.
type exchange struct {
	Intake
	t        *testing.T
	plan     *connectors.IntakePlan
	send     func(string)
	box      *Inbox
	receiver *Receiver
	sent     []string
}

func (s Intake) start(t *testing.T) *exchange {
	e := &exchange{Intake: s, t: t, box: NewInbox()}
	e.plan, e.send = s.New(t)
	e.receiver = e.box.Start(t, e.plan, s.Env)
	e.receiver.AwaitConnected()
	return e
}

func (e *exchange) sendMore(n int) {
	for range n {
		e.sent = append(e.sent, fmt.Sprintf(`{"n":%d}`, len(e.sent)))
		e.send(e.sent[len(e.sent)-1])
	}
}

// settle waits until all that was sent is stored. Like the engine, it calls Receive again after an outage.
func (e *exchange) settle() {
	e.t.Helper()
	var stored, first []string
	testwait.For(e.t, func() error {
		e.t.Helper()
		stored = e.box.Values()
		first = firstOccurrences(stored)
		switch {
		case len(first) >= len(e.sent):
			return nil
		case !e.receiver.hasEnded():
		case errors.Is(e.receiver.err, connectors.ErrTransient):
			e.receiver = e.box.Start(e.t, e.plan, e.Env)
		default:
			e.t.Fatalf("Receive has returned %v, which would end the run", e.receiver.err)
		}
		return fmt.Errorf("only %d of %d messages are stored: %v", len(first), len(e.sent), first)
	})
	e.compare(stored, first)
}

func firstOccurrences(values []string) (first []string) {
	seen := map[string]bool{}
	for _, v := range values {
		if !seen[v] {
			seen[v], first = true, append(first, v)
		}
	}
	return first
}

func (e *exchange) compare(stored, first []string) {
	e.t.Helper()
	want := slices.Clone(e.sent)
	if e.plan.Push {
		slices.Sort(first)
		slices.Sort(want)
	}
	if !slices.Equal(first, want) || e.Once && len(stored) != len(want) {
		e.t.Fatalf("stored %v, sent %v", stored, e.sent)
	}
}

func (s Intake) stores(t *testing.T) {
	e := s.start(t)
	e.sendMore(50)
	e.settle()
	_ = e.receiver.Stop() // any result will do
}

func (s Intake) survivesFailures(t *testing.T) {
	rng, e := random(t), s.start(t)
	for round := range 6 {
		var once sync.Once
		e.box.Around(func(_ *Receiver, store func() error) error {
			fails := false
			once.Do(func() { fails = true })
			switch {
			case !fails:
				return store()
			case round%2 == 0: // only the reply is lost
				_ = store()
			}
			return errAppend
		})
		e.sendMore(1 + rng.IntN(10))
		if rng.IntN(3) == 0 {
			_ = e.receiver.Stop()
			e.receiver = e.box.Start(t, e.plan, e.Env)
		}
		e.settle()
	}
}

func (s Intake) survivesZombie(t *testing.T) {
	e := s.start(t)
	if e.plan.Push {
		return // all workers receive at once, so none is ever replaced
	}
	zombie := e.receiver
	frozen := make(chan struct{})
	wake := make(chan struct{})
	freeze, release := sync.OnceFunc(func() { close(frozen) }), sync.OnceFunc(func() { close(wake) })
	defer release()
	e.box.Around(func(r *Receiver, store func() error) error {
		if r == zombie {
			freeze()
			<-wake
		}
		return store()
	})
	e.sendMore(10)
	testwait.Receive(t, "the source to append", frozen)
	e.receiver = e.box.Start(t, e.plan, e.Env)
	e.sendMore(10)
	e.settle()
	release()
	if err := zombie.Wait(); !errors.Is(err, connectors.ErrTransient) {
		t.Fatalf("after a refused append Receive has returned %v, want that error", err)
	}
	e.sendMore(10)
	e.settle()
}
