package core

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrReset is wrapped in the error that waiting requests get when an Append fails. Their
// outcome is unknown. A new core is built from the committed log.
var ErrReset = errors.New("core reset after a failed append")

// Executor starts the duties that a Runner releases, in order. Its methods must not block
// or call the Runner; outcomes return later as inputs to Runner.Step.
type Executor interface {
	// Append, Propose and Send start the duty. An Append or Propose is answered by
	// exactly one Done with its token, a Send with a token by at most one input.
	Append(Append)
	Propose(Propose)
	Send(Send)
	// Reply responds with r.Response, or with err if the duty's token failed.
	Reply(r Reply, err error)
	// Do executes Install and the duties of the core's own types.
	Do(duty any)
}

// Runner steps one core and orders its duties. Both drivers use it, so the simulator tests
// the gating that production runs.
//
// If drivers executed duties immediately, every core would need its own table of held
// replies and its own failure handling. Runner implements both once:
//
//  1. A Step's duties are released in order, except those with After. These are held until
//     that token's Done and released in order before the core sees the Done.
//  2. A token that is no longer pending counts as committed, so a core must not refer to a
//     token that it knows has failed.
//  3. If a Propose fails, the duties held for it are dropped (a Reply carries the error)
//     and the core sees the failed Done.
//  4. If an Append fails, all held duties are dropped likewise and the core is never
//     stepped again. Failed returns the cause.
//
// A Runner is not safe for concurrent use.
type Runner struct {
	core    Core
	exec    Executor
	duties  Duties
	pending map[Token]bool // true for an Append
	held    map[Token][]Duty
	order   []Token // keys of held, in order of their first duty
	wakeAt  time.Duration
	failed  error
}

// NewRunner returns a Runner for a new or replayed core with no outstanding duties.
func NewRunner(c Core, x Executor) *Runner {
	return &Runner{core: c, exec: x, pending: map[Token]bool{}, held: map[Token][]Duty{}}
}

// Step feeds one input to the core and releases what may be released. After a
// failed Append it does nothing.
func (r *Runner) Step(now time.Duration, in Input) {
	if r.failed != nil {
		return
	}
	if done, ok := in.(Done); ok && !r.resolve(done) {
		return
	}
	r.duties.Reset()
	r.core.Step(now, in, &r.duties)
	r.wakeAt = r.duties.WakeAt
	for _, d := range r.duties.List {
		r.releaseOrHold(d)
	}
}

// WakeAt returns the Duties.WakeAt of the last Step.
func (r *Runner) WakeAt() time.Duration { return r.wakeAt }

// Pending returns the number of Appends and Proposes in flight.
func (r *Runner) Pending() int { return len(r.pending) }

// Failed returns the error that stopped the core, which wraps ErrReset, or nil.
func (r *Runner) Failed() error { return r.failed }

// releaseOrHold releases a duty or holds it back.
func (r *Runner) releaseOrHold(d Duty) {
	r.expect(d.Do)
	if _, waits := r.pending[d.After]; d.After == 0 || !waits {
		r.release(d.Do)
		return
	}
	if len(r.held[d.After]) == 0 {
		r.order = append(r.order, d.After)
	}
	r.held[d.After] = append(r.held[d.After], d)
}

// expect registers a duty's token, held or not, so that other duties can wait for it.
func (r *Runner) expect(do any) {
	var token Token
	isAppend := false
	switch do := do.(type) {
	case Append:
		token, isAppend = do.Token, true
	case Propose:
		token = do.Token
	default:
		return
	}
	if _, twice := r.pending[token]; twice || token == 0 {
		panic(fmt.Sprintf("core %T used a duplicate or zero token %d", r.core, token))
	}
	r.pending[token] = isAppend
}

func (r *Runner) release(do any) {
	switch do := do.(type) {
	case Append:
		r.exec.Append(do)
	case Propose:
		r.exec.Propose(do)
	case Send:
		r.exec.Send(do)
	case Reply:
		r.exec.Reply(do, nil)
	default:
		r.exec.Do(do)
	}
}

// resolve releases or drops the duties held for a token. It reports whether to pass the
// Done to the core.
func (r *Runner) resolve(done Done) bool {
	isAppend, known := r.pending[done.Token]
	if !known {
		return true // a Send's token
	}
	delete(r.pending, done.Token)
	if done.Err != nil && isAppend {
		r.fail(fmt.Errorf("%w: %w", ErrReset, done.Err))
		return false
	}
	waiting := r.held[done.Token]
	r.forget(done.Token)
	for _, d := range waiting {
		if done.Err == nil {
			r.release(d.Do)
		} else {
			r.drop(d.Do, done.Err)
		}
	}
	return true
}

func (r *Runner) forget(t Token) {
	delete(r.held, t)
	if i := slices.Index(r.order, t); i >= 0 {
		r.order = slices.Delete(r.order, i, i+1)
	}
}

// drop discards a held duty and every duty that waits for its token.
func (r *Runner) drop(do any, err error) {
	switch do := do.(type) {
	case Reply:
		r.exec.Reply(do, err)
	case Append:
		r.dropToken(do.Token, err)
	case Propose:
		r.dropToken(do.Token, err)
	}
}

func (r *Runner) dropToken(t Token, err error) {
	delete(r.pending, t)
	waiting := r.held[t]
	r.forget(t)
	for _, d := range waiting {
		r.drop(d.Do, err)
	}
}

func (r *Runner) fail(err error) {
	r.failed, r.wakeAt = err, 0
	for len(r.order) > 0 {
		r.dropToken(r.order[0], err)
	}
	clear(r.pending)
}
