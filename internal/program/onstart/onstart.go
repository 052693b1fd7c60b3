// Package onstart holds the functions of millrace.OnStart, and calls those of the additions that a run uses.
package onstart

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/internal/program/gocall"
)

// Hook is a function that a process calls until it has succeeded once. Several additions can share it.
type Hook struct {
	start func(context.Context) error

	turn chan struct{} // holds a value during a call, and guards done
	done bool
}

// hooked is an addition with its hooks.
type hooked struct {
	addition.Addition
	hooks []*Hook
}

var registered struct {
	sync.Mutex
	all []hooked
}

// New returns the hook of a function.
func New(start func(context.Context) error) *Hook {
	return &Hook{start: start, turn: make(chan struct{}, 1)}
}

// Register notes an addition and its hooks, if it has any.
func Register(kind, name string, hooks []*Hook) {
	registered.Lock()
	defer registered.Unlock()
	registered.all = append(registered.all, hooked{addition.New(kind, name), hooks})
}

// Any reports whether any addition is used.
func Any(used func(addition.Addition) bool) bool {
	registered.Lock()
	defer registered.Unlock()
	return slices.ContainsFunc(registered.all, func(h hooked) bool { return used(h.Addition) })
}

// Run calls the hooks of the additions that are used, in the order of registration, up to the first error.
func Run(ctx context.Context, used func(addition.Addition) bool) error {
	registered.Lock()
	all := slices.Clone(registered.all)
	registered.Unlock()
	for _, a := range all {
		if len(a.hooks) == 0 || !used(a.Addition) {
			continue
		}
		for _, h := range a.hooks {
			if err := h.run(ctx); err != nil {
				return fmt.Errorf("start %s %s: %w", a.Kind, a.Name, err)
			}
		}
	}
	return nil
}

func (h *Hook) run(ctx context.Context) (err error) {
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if h.done {
		return nil
	}
	defer func() {
		if cause := recover(); cause != nil {
			err = gocall.Recovered(cause)
		}
	}()
	err = h.start(ctx)
	h.done = err == nil
	return err
}
