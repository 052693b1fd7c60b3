package syntax

import (
	"fmt"

	"github.com/millrace/millrace/internal/contract/diagnosis"
)

// An Error is a fault of a query, or a note on it.
type Error struct {
	Span
	Rule string // as in lint: sql-syntax, sql-unsupported, unknown-column
	Msg  string
	Hint string // what to write instead

	diagnosis.Carrier
}

func (e *Error) Error() string {
	if e.Hint == "" {
		return e.Msg
	}
	return e.Msg + "; " + e.Hint
}

// Errorf returns an Error without a hint.
func Errorf(at Span, rule, format string, args ...any) *Error {
	return &Error{Span: at, Rule: rule, Msg: fmt.Sprintf(format, args...)}
}

// Unsupported returns the Error for valid SQL that Millrace does not run.
func Unsupported(at Span, what, hint string) *Error {
	return &Error{Span: at, Rule: "sql-unsupported", Msg: what + " is not supported", Hint: hint}
}

// WithHint sets the hint, and returns e.
func (e *Error) WithHint(format string, args ...any) *Error {
	e.Hint = fmt.Sprintf(format, args...)
	return e
}
