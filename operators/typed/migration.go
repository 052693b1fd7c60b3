package typed

import (
	"bytes"
	"fmt"

	"github.com/millrace/millrace/internal/bind"
)

// Migration converts a key's state from an earlier type. The zero value converts nothing.
type Migration[State any] struct {
	format  string
	reads   func(format string) error
	convert func(src []byte, dst *State) error
	err     error // Old cannot be stored
}

// From returns the Migration that applies convert to state which was stored as Old. Only the names and types
// of its fields identify Old, so they must differ from State's. Keys whose state is the zero value are left out.
//
// All keys are converted during the first epochs. The next program can drop or replace the migration once
// `millrace pipeline status` says "the state is migrated".
func From[Old, State any](convert func(Old) State) Migration[State] {
	codec, err := bind.StateOf[Old]()
	if err != nil {
		return Migration[State]{err: err}
	}
	return Migration[State]{format: codec.Layout(), reads: codec.Reads, convert: func(src []byte, dst *State) error {
		var old Old
		if err := codec.Decode(src, &old); err != nil {
			return err
		}
		*dst = convert(old)
		return nil
	}}
}

// evolution encodes State, and reads what earlier programs have stored. It implements keyed.Migrator.
type evolution[State any] struct {
	codec     *bind.State[State]
	migration Migration[State]
	zero      []byte // the encoding of the zero value
	buf       []byte
	converts  map[string]bool // by format; see Migrate
	view      *bind.View      // nil before the first Show
}

func newEvolution[State any](codec *bind.State[State], m Migration[State]) (evolution[State], error) {
	zero, err := codec.Append(nil, new(State))
	e := evolution[State]{codec: codec, migration: m, zero: zero, converts: map[string]bool{}}
	switch {
	case err != nil:
		return e, err
	case m.err != nil:
		return e, fmt.Errorf("in Migrate, %w", m.err)
	case m.convert != nil && m.format == codec.Layout():
		return e, fmt.Errorf("in Migrate, the old type has the fields of State (%s), so their values cannot be told apart; rename the field whose meaning changes", m.format)
	}
	return e, nil
}

func (e *evolution[State]) Format() string { return e.codec.Layout() }

func (e *evolution[State]) MigratesFrom() string { return e.migration.format }

func (e *evolution[State]) Reads(format string) error {
	err := e.codec.Reads(format)
	switch {
	case err == nil || e.migration.convert != nil && e.migration.reads(format) == nil:
		return nil
	case e.migration.convert != nil:
		return fmt.Errorf("in its State, %w, and Migrate does not take the stored type {%s}", err, format)
	}
	return fmt.Errorf("in its State, %w, and its Process has no Migrate from {%s}", err, format)
}

// Migrate prefers the migration for exactly its own type. Other state that both could read has already been
// through it.
func (e *evolution[State]) Migrate(format string, src []byte) ([]byte, error) {
	converts, known := e.converts[format]
	if !known {
		converts = e.migration.convert != nil && (format == e.migration.format || e.codec.Reads(format) != nil)
		e.converts[format] = converts
	}
	decode, state := e.codec.Decode, new(State)
	if converts {
		decode = e.migration.convert
	}
	if err := decode(src, state); err != nil {
		return nil, err
	}
	return e.encode(state)
}

// encode returns the bytes of a state, none for the zero value. They are valid until the next call.
func (e *evolution[State]) encode(state *State) (_ []byte, err error) {
	e.buf, err = e.codec.Append(e.buf[:0], state)
	if err != nil || bytes.Equal(e.buf, e.zero) {
		return nil, err
	}
	return e.buf, nil
}
