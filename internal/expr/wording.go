package expr

import (
	"fmt"

	"github.com/millrace/millrace/internal/contract/diagnosis"
)

type carrier = diagnosis.Carrier

// diagnosedError is a function's failure that SQL words differently, because SQL has other functions.
type diagnosedError struct {
	//lint:ignore U1000 diagnosis.Of reads it, through a method of that package
	carrier
	rest string // what follows the fact in an expression's message
}

// diagnosed returns the error whose message is fact and rest.
func diagnosed(kind diagnosis.Kind, fact, rest string) error {
	return diagnosis.With(&diagnosedError{rest: rest}, diagnosis.Diagnosis{Kind: kind, Fact: fact})
}

// failedIn returns the error whose message begins with the name of a built-in function.
func failedIn(function, format string, args ...any) error {
	fact := fmt.Sprintf(format, args...)
	return diagnosis.With(&diagnosedError{}, diagnosis.Diagnosis{Kind: diagnosis.FailedFunction, Name: function, Fact: fact})
}

// textError is failedIn for a message that begins with a quoted text. It words the message only on demand, since under try
// most rows may fail. The text is borrowed, so the error must become a Fault within the Eval's call.
type textError struct{ function, text, rest string }

func failedOnText(function, s, rest string) error { return &textError{function, s, rest} }

func (e *textError) Error() string { return e.Unwrap().Error() }
func (e *textError) Unwrap() error { return failedIn(e.function, "%q %s", clip(e.text, 40), e.rest) }

func (e *diagnosedError) Error() string {
	d := diagnosis.Of(e)
	if d.Name != "" {
		return d.Name + ": " + d.Fact
	}
	return d.Fact + e.rest
}

// withUsage makes a function's signatures the hint, and returns e.
func (e *Error) withUsage(signatures string) *Error {
	e.Hint = "usage: " + signatures
	return diagnosis.WithKind(e, diagnosis.WrongCall)
}

// about records the name that the error concerns, and returns e.
func (e *Error) about(kind diagnosis.Kind, name string) *Error {
	return diagnosis.With(e, diagnosis.Diagnosis{Kind: kind, Name: name})
}
