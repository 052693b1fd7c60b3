package dataflow

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// ScanTable emits the rows that a keyed operator has in its loaded state, if it can list them. No
// task may be running. Opening the operator can write to its state, which the caller must roll back.
func ScanTable(state State, n *dsl.Node, emit func(*columnar.Batch) error) error {
	name, tasks, _ := state.Of(n)
	for _, t := range tasks {
		if err := scanView(n, t.View(name), emit); err != nil {
			return err
		}
	}
	return nil
}

func scanView(n *dsl.Node, view *statestore.View, emit func(*columnar.Batch) error) error {
	op, err := n.Op.New()
	if err != nil {
		return fmt.Errorf("create operator %s: %w", n.Name, err)
	}
	scanner, ok := op.(operators.TableScanner)
	if !ok {
		return nil
	}
	if err := checkLayout(n, view); err != nil {
		return err
	}
	if err = openKeyed(n, op, view); err == nil {
		err = guard(n, func() error { return scanner.ScanTable(scanOutput(emit)) })
	}
	return errors.Join(err, op.Close())
}

// scanOutput is the operators.Output of a scan. Rows that fail in it were reported when they first did.
type scanOutput func(*columnar.Batch) error

func (o scanOutput) Emit(b *columnar.Batch) error         { return downstream(o(b)) }
func (scanOutput) EmitTo(string, *columnar.Batch) error   { return nil }
func (scanOutput) RowError(*columnar.Batch, int32, error) {}
