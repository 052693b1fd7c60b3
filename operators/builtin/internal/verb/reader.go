package verb

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/operators/spec"
)

// AppendErrors appends err, which must be nil, a *spec.Error or spec.Errors.
func AppendErrors(errs spec.Errors, err error) spec.Errors {
	if many, ok := err.(spec.Errors); ok || err == nil {
		return append(errs, many...)
	}
	var one *spec.Error
	if !errors.As(err, &one) {
		panic(fmt.Sprintf("builtin: error without a position: %v", err))
	}
	return append(errs, one)
}
