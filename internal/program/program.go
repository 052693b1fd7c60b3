// Package program connects a pipeline with the Go values of the program that it runs in. It has the source and the
// sink `app`, which an embedding program feeds and reads through a Link, and turns a program's functions into connectors.
//
// Rows enter through an intake, as JSON, so they outlive a change of their Go type. They leave through an outbox.
package program

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/permanent"
	"github.com/millrace/millrace/internal/program/gocall"
	"github.com/millrace/millrace/operators/spec"
)

// call runs a function of the program. A panic becomes a permanent error that names its line.
func call(f func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = permanent.Mark(gocall.Recovered(cause))
		}
	}()
	return f()
}

// mendable reports whether err is an error of the program that calls for another attempt. Once ctx has ended
// every error does, since the end may be its cause.
func mendable(ctx context.Context, err error) bool {
	return err != nil && (!permanent.Is(err) || ctx.Err() != nil)
}

// retried makes the engine try again after a mendable error, and end the run after any other.
func retried(ctx context.Context, err error) error {
	if mendable(ctx, err) {
		return connectors.Transient(err)
	}
	return errors.New(err.Error()) // the engine would retry a network error that it can unwrap
}

// withKeys returns the keys of a program's configuration, followed by those that the engine reads.
func withKeys(own, engine []spec.Field) ([]spec.Field, error) {
	for _, f := range own {
		if slices.ContainsFunc(engine, func(e spec.Field) bool { return e.Name == f.Name }) {
			return nil, fmt.Errorf("the configuration's key %s is one that every such connector has; rename its field", f.Name)
		}
	}
	return slices.Concat(own, engine), nil
}
