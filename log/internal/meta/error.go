package meta

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Error is a rejected request: a Kafka error code for the client and a message for
// the user. errors.Is matches it against the kerr error. A request that the
// controller rejects has changed nothing.
type Error struct {
	Code   *kerr.Error
	Reason string
}

// Errorf returns an Error with the given code and a formatted reason.
func Errorf(code *kerr.Error, format string, args ...any) *Error {
	return &Error{Code: code, Reason: fmt.Sprintf(format, args...)}
}

// Error returns the reason.
func (e *Error) Error() string { return e.Reason }

// Unwrap returns the code.
func (e *Error) Unwrap() error { return e.Code }
