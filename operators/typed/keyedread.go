package typed

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/bind"
	contract "github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/keyed"
)

// describeState returns how a node's state is read by key, or nil if State stores nothing.
func describeState[State any](core keyed.Config, codec *bind.State[State], m Migration[State]) *contract.State {
	t := reflect.TypeFor[State]()
	shown, stored, err := core.StateSchemas(bind.ViewOf(t).Columns)
	if err != nil || codec.Layout() == "" { // the plan reports keys that make no schema
		return nil
	}
	return &contract.State{Shown: shown, Stored: stored, Type: t, Decode: func(format string, state []byte, dst any) error {
		if format == codec.Layout() {
			return codec.Decode(state, dst.(*State))
		}
		e, err := newEvolution(codec, m)
		if err != nil {
			return err
		}
		if err := e.Reads(format); err != nil {
			return fmt.Errorf("the key's worker runs another version of the program: %w", err)
		}
		if state, err = e.Migrate(format, state); err != nil || len(state) == 0 {
			return err
		}
		return codec.Decode(state, dst.(*State))
	}}
}

// Show implements keyed.StateFormatter.
func (e *evolution[State]) Show(src []byte, fields []*columnar.Buffer) error {
	if e.view == nil {
		e.view = bind.ViewOf(reflect.TypeFor[State]())
	}
	state := new(State)
	if err := e.codec.Decode(src, state); err != nil {
		return err
	}
	return e.view.Append(fields, state)
}
