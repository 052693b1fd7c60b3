package dataflow

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/statestore"
)

// NodeFailure is an error or a panic in the code of one operator. It aborts the
// epoch; the retry runs that node row by row.
type NodeFailure struct {
	Node  *dsl.Node
	Cause error
	Stack []byte // of a panic
}

func (f *NodeFailure) Error() string {
	return fmt.Sprintf("operator %s (%s): %v", f.Node.Name, f.Node.Verb, f.Cause)
}

func (f *NodeFailure) Unwrap() error { return f.Cause }

// downstreamError wraps a consumer's error, so that the emitting operator is not blamed.
type downstreamError struct{ error }

func (p downstreamError) Unwrap() error { return p.error }

func downstream(err error) error {
	if err == nil {
		return nil
	}
	return downstreamError{err}
}

// guard runs a node's code and wraps its own errors and panics in a *NodeFailure.
func guard(node *dsl.Node, run func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = &NodeFailure{Node: node, Cause: fmt.Errorf("panic: %v", r), Stack: debug.Stack()}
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
	if errors.Is(err, statestore.ErrMemory) || errors.Is(err, statestore.ErrDisk) {
		return err // no single row is to blame, so a row-by-row retry cannot help
	}
	if failure := callFailure(node, err); failure != nil {
		return failure
	}
	return &NodeFailure{Node: node, Cause: err}
}

// asNodeFailure returns the cause if err is the given node's own failure.
func asNodeFailure(err error, node *dsl.Node) (error, bool) {
	var f *NodeFailure
	if errors.As(err, &f) && f.Node == node {
		return f.Cause, true
	}
	return nil, false
}

// isolation tracks the search for a node's poison rows across attempts of an epoch.
type isolation struct {
	rowByRow atomic.Bool      // feed rows one by one, until the epoch has committed
	skip     map[string]error // poison rows by rowID; written only between attempts
}

// Isolations holds the isolation of every node. It outlives executions, and changes only between them
// or while the tasks are paused.
type Isolations map[*dsl.Node]*isolation

// NewIsolations returns isolations in which no node has failed.
func NewIsolations(g *dsl.Graph) Isolations {
	all := Isolations{}
	for _, n := range g.Nodes {
		all[n] = &isolation{skip: map[string]error{}}
	}
	return all
}

// SingleRows makes the next attempt feed a failed node row by row. It returns false if the node was fed that way already. Then
// no row is to blame: the node has failed in Open, Watermark or Timer.
func (all Isolations) SingleRows(f *NodeFailure) bool { return !all[f.Node].rowByRow.Swap(true) }

// SkipRow sends a poison row to the error port from now on. It returns false if that cannot help.
func (all Isolations) SkipRow(row *PoisonRow) bool {
	s := all[row.Node]
	if row.at == "" || s.skip[row.at] != nil {
		return false
	}
	s.skip[row.at] = row.Cause
	return true
}

// End makes all nodes take batches again. It is called once the epoch has committed.
func (all Isolations) End() {
	for _, s := range all {
		s.rowByRow.Store(false)
		clear(s.skip)
	}
}

// PoisonRow is a row that makes an operator fail whenever it is processed.
type PoisonRow struct {
	Node  *dsl.Node
	at    string // its rowID, "" if the row's origin is not known
	row   string // its origin, for messages
	Cause error
}

func (p *PoisonRow) Error() string {
	return fmt.Sprintf("operator %s (%s): row %s: %v", p.Node.Name, p.Node.Verb, p.row, p.Cause)
}

func (p *PoisonRow) Unwrap() error { return p.Cause }
