package question

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/spec"
)

// Kind classifies an Error, for exit and status codes.
type Kind string

// The kinds of Error.
const (
	BadQuery    Kind = "invalid_query"
	NotFound    Kind = "unknown_source"
	Forbidden   Kind = "forbidden"
	BadRow      Kind = "bad_row"
	OverLimit   Kind = "limit"
	Unavailable Kind = "unavailable"
)

// Error is why a query has no answer.
type Error struct {
	Kind    Kind
	Param   string // the parameter at fault, or ""
	Text    string // its value, if At is set
	At      int    // the rune of Text that is at fault, or -1
	To      int    // the rune after the fault, in SQL
	Message string
	Rule    string // as in spec.Error, or ""
	Fact    string // Message without the hint of an expression or an operator

	//lint:ignore U1000 diagnosis.Of reads it, through a method of that package
	carrier
}

type carrier = diagnosis.Carrier // private, since an Error is encoded between processes

// Errorf returns an Error that concerns no single parameter.
func Errorf(kind Kind, format string, args ...any) *Error {
	text := fmt.Sprintf(format, args...)
	return &Error{Kind: kind, At: -1, Message: text, Fact: text}
}

// Invalid returns the Error for a parameter as a whole.
func Invalid(param, format string, args ...any) *Error {
	e := Errorf(BadQuery, format, args...)
	e.Param = param
	return e
}

// Error returns the parameter and the message, above the value with a caret.
func (e *Error) Error() string {
	if e.Param == "sql" && e.At >= 0 {
		return e.inSQL()
	}
	text := e.Message
	if e.Param != "" {
		text = e.Param + ": " + text
	}
	if e.At < 0 || e.Text == "" {
		return text
	}
	line := strings.NewReplacer("\n", " ", "\r", " ", "\t", " ").Replace(e.Text)
	return text + "\n  " + line + "\n  " + strings.Repeat(" ", min(e.At, len(line))) + "^"
}

// contextRunes is how much of a long line of SQL an error shows on each side of its place.
const contextRunes = 60

// inSQL is Error for a value that can have many lines.
func (e *Error) inSQL() string {
	runes := []rune(strings.NewReplacer("\r", " ", "\t", " ").Replace(e.Text))
	at := min(e.At, len(runes))
	lines := strings.Split(string(runes[:at]), "\n")
	rest, _, _ := strings.Cut(string(runes[at:]), "\n")
	before, after := []rune(lines[len(lines)-1]), []rune(rest)
	column := len(before) + 1
	if len(before) > contextRunes {
		before = append([]rune{'…'}, before[len(before)-contextRunes:]...)
	}
	if len(after) > contextRunes {
		after = append(after[:contextRunes], '…')
	}
	return fmt.Sprintf("sql:%d:%d: %s\n  %s%s\n  %s^", len(lines), column, e.Message, string(before), string(after), strings.Repeat(" ", len(before)))
}

// WithHint adds what to do, unless hint is empty, and returns e.
func (e *Error) WithHint(hint string) *Error {
	if hint != "" {
		e.Message += "; " + hint
	}
	return e
}

// Refused returns an error of planning as that of a parameter, which can be "". It leaves out the position.
func Refused(param string, err error) *Error {
	e := Invalid(param, "%v", err)
	switch fault := err.(type) {
	case *spec.Error:
		e = Invalid(param, "%s", fault.Msg).WithHint(fault.Hint)
		e.Rule = fault.Rule
	case *expr.Error:
		e = Invalid(param, "%s", fault.Msg).WithHint(fault.Hint)
		e.Rule = fault.Rule
	}
	return diagnosis.With(e, diagnosis.Of(err))
}
