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

// isolations holds the isolation of every node. It outlives generations, and changes only between them
// or while the tasks are paused.
type isolations map[*dsl.Node]*isolation

// newIsolations returns isolations in which no node has failed.
func newIsolations(g *dsl.Graph) isolations {
	all := isolations{}
	for _, n := range g.Nodes {
		all[n] = &isolation{skip: map[string]error{}}
	}
	return all
}

// singleRows feeds a failed node row by row. It returns false if the node has failed that way too, and
// so without a row: in Open, Watermark or Timer.
func (all isolations) singleRows(f *nodeFailure) bool { return !all[f.node].rowByRow.Swap(true) }

// skipRow sends a poison row to the error port from now on. It returns false if that cannot help.
func (all isolations) skipRow(row *poisonRow) bool {
	s := all[row.node]
	if row.at == "" || s.skip[row.at] != nil {
		return false
	}
	s.skip[row.at] = row.cause
	return true
}

// end returns to batches, once the epoch has committed.
func (all isolations) end() {
	for _, s := range all {
		s.rowByRow.Store(false)
		clear(s.skip)
	}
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
