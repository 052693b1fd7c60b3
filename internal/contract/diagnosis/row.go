package diagnosis

import (
	"errors"
	"fmt"
	"strings"
)

// ErrTombstone fails a record without a value, unless the source is a table.
var ErrTombstone = errors.New("the record has no value (a tombstone)")

// ErrNoSchema is why a connector cannot describe files of text.
var ErrNoSchema = errors.New("it holds no schema, as Parquet and Avro files do")

// Observer receives the cause of each error row as a value, before the row itself, whose released schema has only
// the text. engine.Once looks for it in its services. Calls can overlap.
type Observer interface {
	RowFailed(text string, cause error)
}

// BadValue is the error of one value of a row.
type BadValue struct {
	Column   string
	Text     string // the value as CSV or JSON has it; "" in other formats
	Cause    error
	InColumn bool // the format has columns, not fields
}

func (e *BadValue) Error() string {
	if e.InColumn {
		return fmt.Sprintf("column %s: %v", e.Column, e.Cause)
	}
	return fmt.Sprintf("field %s: %v", e.Column, e.Cause)
}

func (e *BadValue) Unwrap() error { return e.Cause }

// FieldCount is the error of a row of CSV with too few or too many fields.
type FieldCount struct{ Has, Needs int }

func (e FieldCount) Error() string {
	if e.Has == 1 {
		return fmt.Sprintf("the row has 1 field, not %d", e.Needs)
	}
	return fmt.Sprintf("the row has %d fields, not %d", e.Has, e.Needs)
}

// Advised is an error with advice that only a pipeline file or its expressions can follow.
type Advised struct {
	Cause  error
	Advice string
	Kind   Kind   // lets a query choose advice of its own; can be zero
	Value  string // what Advice sets, such as the name of an encoding; can be empty
}

func (e *Advised) Error() string {
	fact := e.Cause.Error()
	if strings.HasSuffix(fact, "?") {
		return fact + " " + e.Advice
	}
	return fact + "; " + e.Advice
}

func (e *Advised) Unwrap() error { return e.Cause }

// NotNullable returns the error of a null in a column whose type, typ, allows none.
func NotNullable(cause error, typ fmt.Stringer) error {
	return &Advised{Cause: cause, Advice: fmt.Sprintf("declare it %s|null if that is allowed", typ)}
}

// WithoutAdvice returns the error of a row without the advice on the row or on its value.
func WithoutAdvice(err error) error {
	switch e := err.(type) {
	case *Advised:
		return WithoutAdvice(e.Cause)
	case *BadValue:
		plain := *e
		plain.Cause = WithoutAdvice(e.Cause)
		return &plain
	}
	return err
}

// WithEncodingAdvice replaces the advice in an error of the kind NotUTF8, for a user who has no source to edit. advice
// gets the name of the encoding to try. Other errors are returned as they are.
func WithEncodingAdvice(err error, advice func(encoding string) string) error {
	if e, ok := errors.AsType[*Advised](err); ok && e.Kind == NotUTF8 {
		return errors.New(strings.Replace(err.Error(), e.Advice, advice(e.Value), 1))
	}
	return err
}
