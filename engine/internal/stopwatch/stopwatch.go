// Package stopwatch divides the wall time of a pipeline's tasks among the nodes that they run.
package stopwatch

import (
	"sync"
	"time"
)

// State is what a node is doing in one task.
type State uint8

// The states.
const (
	Idle    State = iota // waiting for input
	Busy                 // running its own code
	Blocked              // waiting for a downstream node or a commit
	// Reading is a call that first waits for input and then decodes it. It counts as Idle, except
	// for the part that EndRead assigns to Busy.
	Reading
)

// readGrace is how much of a read in progress Total leaves out, because it may prove to be work.
const readGrace = 500 * time.Millisecond

// Times holds the time spent Idle, Busy and Blocked.
type Times [Reading]time.Duration

// Task times the nodes of one goroutine, which call each other. The zero value is ready.
//
// Timing each call would charge a node for everything downstream of it, and would show nothing
// while a call hangs, which is when people look. Instead each node is always in one State, and
// readers add the time since its last change.
//
//  1. At most one node of a task is Busy. Its callers are Blocked.
//  2. A node's Times never decrease. They add up to its lifetime, less at most readGrace.
type Task struct {
	mu      sync.Mutex // guards the task's Timers
	began   time.Time
	current *Timer // the innermost node; only the task's goroutine changes it
}

// Timer times one node in one task. Only the task's goroutine calls its methods.
type Timer struct {
	task    *Task
	account *Account
	state   State
	entered time.Duration // when state began, counted from Task.began
	charged time.Duration // the end of the period that spent covers
	spent   Times
}

// Timer adds an idle node to a task that has not started. The first node calls the others.
func (t *Task) Timer(a *Account) *Timer {
	timer := &Timer{task: t, account: a}
	if t.current == nil {
		t.began, t.current = time.Now(), timer
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.timers = append(a.timers, timer)
	return timer
}

// Set changes the state of the innermost node.
func (t *Task) Set(s State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current.set(s, time.Since(t.began))
}

// Busy returns the account of the node that is Busy, or nil, and when that node last became Busy. Any goroutine can call
// it.
func (t *Task) Busy() (_ *Account, since time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current.state != Busy {
		return nil, 0
	}
	return t.current.account, t.current.entered
}

// EndRead changes Reading to Busy, with effect from the end of the read's wait.
func (t *Task) EndRead(waited time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current.set(Busy, min(t.current.entered+waited, time.Since(t.began)))
}

// Enter makes the node Busy and its caller Blocked. It returns the caller's Timer:
//
//	defer timer.Enter().Resume()
func (t *Timer) Enter() (caller *Timer) { return t.becomeCurrent(Blocked) }

// Resume makes the node Busy again, and the node that it called Idle.
func (t *Timer) Resume() { t.becomeCurrent(Idle) }

func (t *Timer) becomeCurrent(other State) *Timer {
	task := t.task
	task.mu.Lock()
	defer task.mu.Unlock()
	was, now := task.current, time.Since(task.began)
	was.set(other, now)
	t.set(Busy, now)
	task.current = t
	return was
}

func (t *Timer) set(s State, at time.Duration) {
	t.charge(at)
	t.state, t.entered = s, at
}

func (t *Timer) charge(until time.Duration) {
	s := t.state
	if s == Reading {
		s = Idle
	}
	if until > t.charged {
		t.spent[s] += until - t.charged
		t.charged = until
	}
}

func (t *Timer) read() Times {
	t.task.mu.Lock()
	defer t.task.mu.Unlock()
	until := time.Since(t.task.began)
	if t.state == Reading {
		until -= readGrace
	}
	t.charge(until)
	return t.spent
}

// Account sums the Timers of one node. It is safe for concurrent use, and the zero value is ready.
type Account struct {
	mu      sync.Mutex
	timers  []*Timer
	stopped Times
}

// Total returns the times of all Timers so far, and the number that are running.
func (a *Account) Total() (total Times, running int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.sum(), len(a.timers)
}

// Stop stops the running Timers and keeps their times.
func (a *Account) Stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stopped, a.timers = a.sum(), nil
}

func (a *Account) sum() Times {
	total := a.stopped
	for _, t := range a.timers {
		for s, d := range t.read() {
			total[s] += d
		}
	}
	return total
}
