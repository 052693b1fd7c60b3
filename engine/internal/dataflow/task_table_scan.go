package dataflow

import (
	"errors"
	"fmt"
	"iter"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/preview"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// scanStepBytes bounds what the tasks of a scan emit in one epoch, since a sink or a gather can hold all of it in memory. The
// bound is 16 MiB, or an eighth of the memory limit if that is less.
const scanStepBytes = 16 << 20

// scanDone is the progress of a task that has emitted all its rows.
const scanDone = -1

var errScanStopped = errors.New("the scan was stopped")

// Scan asks the tasks of a silent operator, which has built its state without emitting, to emit its table at an epoch's
// barrier; see plan.Plan.Silent.
type Scan struct {
	Node *dsl.Node
	From ScanProgress // of the last committed epoch
}

// ScanProgress holds how many batches each task has emitted, or scanDone.
type ScanProgress map[*statestore.Task]int

// tableScan is a task's scan in progress, and its operators.Output.
//
// A table can be larger than an epoch, but ScanTable is one call. So it runs as a coroutine, which pauses in Emit. Meanwhile
// the task neither calls its operator nor evicts. A scan that begins again after an abort thus finds the same batches in the
// same order, and skips the committed batches.
type tableScan struct {
	*nodeOutput
	view       *statestore.View
	next       func() (struct{}, bool)
	stop       func()
	yield      func(struct{}) bool
	err        error
	seen, skip int // the batches that the operator has emitted, and how many of them are committed already
	room       int // bytes that the step may still emit
}

// scanStep emits an epoch's part of the task's table, and returns the task's progress.
func (t *task) scanStep(from int) (int, error) {
	if from == scanDone {
		return scanDone, nil
	}
	if t.scan == nil {
		s := &tableScan{nodeOutput: t.out, view: t.view, skip: from}
		s.next, s.stop = iter.Pull(func(yield func(struct{}) bool) {
			s.yield = yield
			s.err = guard(t.node, func() error { return t.op.(operators.TableScanner).ScanTable(s) })
		})
		t.scan = s
	}
	s := t.scan
	_, tasks, _ := t.backend.Of(t.node)
	_, limit := t.backend.Memory()
	s.room = int(min(scanStepBytes, limit/8)) / len(tasks)
	if _, more := s.next(); more {
		return s.seen, nil
	}
	t.scan = nil
	return scanDone, s.err
}

// stopScan ends the scan in progress, if there is one.
func (t *task) stopScan() {
	if t.scan != nil {
		t.scan.stop()
	}
}

// Emit implements operators.Output.
func (s *tableScan) Emit(b *columnar.Batch) error {
	if s.seen++; s.seen <= s.skip {
		return nil
	}
	if err := s.nodeOutput.Emit(b); err != nil {
		return err
	}
	if err := s.fails.flush(); err != nil {
		return downstream(err)
	}
	// A row costs at least a byte, even without values or outside the selection, since a run can stop only between steps.
	if s.room -= max(preview.Size(b), b.Rows); (s.room <= 0 || s.view.EpochFull()) && !s.yield(struct{}{}) {
		return errScanStopped
	}
	return nil
}

// RowError implements operators.Output.
func (s *tableScan) RowError(b *columnar.Batch, row int32, cause error) {
	if s.seen >= s.skip {
		s.nodeOutput.RowError(b, row, cause)
	}
}

// ScanTable emits the rows that a keyed operator has in its loaded state, if it can list them. No
// task may be running. Opening the operator can write to its state, which the caller must roll back.
func ScanTable(state State, n *dsl.Node, emit func(*columnar.Batch) error) error {
	return scanViews(state, n, func(op operators.TableScanner, _ *statestore.View) error { return op.ScanTable(scanOutput(emit)) })
}

// ScanOpenWindows is ScanTable for a table that forgets its closed windows.
func ScanOpenWindows(state State, n *dsl.Node, emit func(*columnar.Batch) error) error {
	if plan.IsWindowTable(n) {
		return scanViews(state, n, func(op operator.WindowTable, _ *statestore.View) error { return op.ScanOpenWindows(scanOutput(emit)) })
	}
	return scanViews(state, n, func(op operators.KeyReader, view *statestore.View) error {
		for _, partition := range view.Partitions() {
			if err := operator.ReadAllKeys(op, partition, scanOutput(emit)); err != nil {
				return err
			}
		}
		return nil
	})
}

// ScanStored is ScanTable for the input rows that an operator has stored. The operator need not be able to run on that state.
func ScanStored(state State, n *dsl.Node, rows *operator.StoredRows, emit func(*columnar.Batch) error) error {
	name, tasks, _ := state.Of(n)
	for _, t := range tasks {
		if err := guard(n, func() error { return rows.List(t.View(name), scanOutput(emit)) }); err != nil {
			return err
		}
	}
	return nil
}

// scanViews calls scan for each task's state, if the operator has the optional interface I.
func scanViews[I any](state State, n *dsl.Node, scan func(I, *statestore.View) error) error {
	name, tasks, _ := state.Of(n)
	for _, t := range tasks {
		if err := scanView(n, t.View(name), scan); err != nil {
			return err
		}
	}
	return nil
}

func scanView[I any](n *dsl.Node, view *statestore.View, scan func(I, *statestore.View) error) error {
	op, err := n.Op.New()
	if err != nil {
		return fmt.Errorf("create operator %s: %w", n.Name, err)
	}
	scanner, ok := op.(I)
	if !ok {
		return nil
	}
	if err := checkLayout(n, view); err != nil {
		return err
	}
	if err = openKeyed(n, op, &operators.Context{Name: n.Name}, view); err == nil {
		err = guard(n, func() error { return scan(scanner, view) })
	}
	return errors.Join(err, op.Close())
}

// scanOutput is the operators.Output of a scan. It ignores failed rows, which were reported when they first failed.
type scanOutput func(*columnar.Batch) error

func (o scanOutput) Emit(b *columnar.Batch) error         { return downstream(o(b)) }
func (scanOutput) EmitTo(string, *columnar.Batch) error   { return nil }
func (scanOutput) RowError(*columnar.Batch, int32, error) {}
