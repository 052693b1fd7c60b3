package operator

import (
	"reflect"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// StoredSuffix follows an operator's name in that of the table with State.Stored.
const StoredSuffix = ".stored"

// StateHolder is a keyed operator that keeps no results, but whose state applications can read by key.
type StateHolder interface {
	// State describes that state, or returns nil if it cannot be read. It needs no Open.
	State() *State
	// StateReader returns a reader of the rows of State.Shown, or of State.Stored. It is called after Open.
	StateReader(stored bool) operators.KeyReader
}

// State describes the state of a program's operator, as two tables. A key that has state has one row in each, which
// begins with the key's columns.
type State struct {
	// Shown has the state's fields, for readers without its Go type.
	Shown *columnar.Schema
	// Stored ends with the state's format and its bytes, which are the arguments of Decode.
	Stored *columnar.Schema

	Type reflect.Type
	// Decode fills the value of Type that dst points to. It is safe for concurrent use.
	Decode func(format string, state []byte, dst any) error
}
