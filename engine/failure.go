package engine

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/statestore"
)

// nodeFailure is an error or a panic in the code of one operator. It aborts the
// epoch; the replay runs that node row by row.
type nodeFailure struct {
	node  *dsl.Node
	cause error
	stack []byte // of a panic
}

func (f *nodeFailure) Error() string {
	return fmt.Sprintf("operator %s (%s): %v", f.node.Name, f.node.Verb, f.cause)
}

func (f *nodeFailure) Unwrap() error { return f.cause }

// downstreamError wraps a consumer's error, so that the emitting operator is not blamed.
type downstreamError struct{ error }

func (p downstreamError) Unwrap() error { return p.error }

func downstream(err error) error {
	if err == nil {
		return nil
	}
	return downstreamError{err}
}

// guard runs a node's code and wraps its own errors and panics in a *nodeFailure.
func guard(node *dsl.Node, run func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = &nodeFailure{node: node, cause: fmt.Errorf("panic: %v", r), stack: debug.Stack()}
		}
	}()
	err = run()
	if err == nil {
		return nil
	}
	var p downstreamError
	if errors.As(err, &p) {
		return p.error
	}
	if errors.Is(err, statestore.ErrMemory) {
		return err // no single row is to blame, so a row-by-row retry cannot help
	}
	return &nodeFailure{node: node, cause: err}
}

// asNodeFailure returns the cause if err is the given node's own failure.
func asNodeFailure(err error, node *dsl.Node) (error, bool) {
	var f *nodeFailure
	if errors.As(err, &f) && f.node == node {
		return f.cause, true
	}
	return nil, false
}

// isolation tracks the search for a node's poison rows across attempts of an epoch.
type isolation struct {
	rowByRow atomic.Bool      // feed rows one by one, until the epoch has committed
	skip     map[string]error // poison rows by rowID; written only between attempts
}

// poisonRow is a row that makes an operator fail whenever it is processed.
type poisonRow struct {
	node  *dsl.Node
	at    string // its rowID, "" if the row's origin is not known
	row   string // its origin, for messages
	cause error
}

func (p *poisonRow) Error() string {
	return fmt.Sprintf("operator %s (%s): row %s: %v", p.node.Name, p.node.Verb, p.row, p.cause)
}

func (p *poisonRow) Unwrap() error { return p.cause }
