// Package renew keeps certificates, keys and secrets in step with their files, so that a process can outlive them.
// It starts no goroutine, and nothing in it needs closing.
package renew

import (
	"cmp"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// Interval is the least time between two checks of a Value's inputs. One that watches another is then
	// at most a second behind its files.
	Interval = 500 * time.Millisecond
	// maxWait is how long a caller waits for another's check, so that a disk that hangs stops only one of them.
	maxWait = 100 * time.Millisecond
)

// Value is what a function has last made of some files. It is safe for concurrent use, and nil holds T's zero value.
//
// Operators, certbot and Kubernetes (by swapping a symlink) replace files in ways that neither notifications nor
// times and sizes always show. So Get compares their contents, at most once per Interval:
//
//  1. The value is the result of one successful load, so a certificate and its key always match.
//  2. An unusable change, such as a half-written file, is logged once and ignored. The next change is tried again.
//  3. A pipe is read only once.
type Value[T any] struct {
	name      string
	logger    *slog.Logger
	load      func(*Inputs) (T, error)
	renewable bool

	value    atomic.Pointer[T]
	checked  atomic.Pointer[time.Time]
	accepted atomic.Bool

	checking chan struct{} // a lock that guards inputs
	inputs   *Inputs
}

// New calls load, and returns its error as it is. load must read through its argument all that can change, and
// quote no secret in its errors. name says in messages what is loaded. With a nil logger only warnings are
// logged, to slog's default.
func New[T any](name string, logger *slog.Logger, load func(*Inputs) (T, error)) (*Value[T], error) {
	in := &Inputs{pipes: map[string][]byte{}}
	first, err := load(in)
	if err != nil {
		return nil, err
	}
	v := &Value[T]{name: name, logger: logger, load: load, renewable: len(in.changed) > 0, checking: make(chan struct{}, 1), inputs: in}
	v.value.Store(&first)
	v.checked.Store(&time.Time{}) // see WatchFrom
	return v, nil
}

// Fixed returns a Value that never changes.
func Fixed[T any](value T) *Value[T] {
	v := &Value[T]{}
	v.value.Store(&value)
	return v
}

// Get returns the last usable value, which the caller must not change.
func (v *Value[T]) Get() (value T) {
	if v == nil {
		return value
	}
	if v.due() {
		select {
		case v.checking <- struct{}{}:
			v.check()
			<-v.checking
		case <-time.After(maxWait):
		}
	}
	return *v.value.Load()
}

// Renewable reports whether the value can ever change.
func (v *Value[T]) Renewable() bool { return v != nil && v.renewable }

// Accepted notes that a server has taken the value.
func (v *Value[T]) Accepted() {
	if v.Renewable() {
		v.accepted.Store(true)
	}
}

// Refused makes the next Get check the inputs, and reports whether the caller should treat the refusal as an
// outage. A server and a file never change at the same moment, so that holds once a renewable value was accepted.
func (v *Value[T]) Refused() (passing bool) {
	if !v.Renewable() {
		return false
	}
	v.checked.Store(&time.Time{})
	return v.accepted.Load()
}

func (v *Value[T]) due() bool { return v.renewable && time.Since(*v.checked.Load()) >= Interval }

// check loads the value again if an input has changed.
func (v *Value[T]) check() {
	if !v.due() { // another caller was first
		return
	}
	defer func() { v.checked.Store(new(time.Now())) }()
	if !slices.ContainsFunc(v.inputs.changed, func(changed func() bool) bool { return changed() }) {
		return
	}
	v.inputs = &Inputs{Renewal: true, pipes: v.inputs.pipes}
	value, err := v.load(v.inputs)
	if err != nil {
		cmp.Or(v.logger, slog.Default()).Warn("a changed certificate or secret cannot be used, so the last good one stays in use", "from", v.name, "error", err)
		return
	}
	v.value.Store(&value)
	if v.logger != nil {
		v.logger.Info("a certificate or secret was renewed", "from", v.name)
	}
}
