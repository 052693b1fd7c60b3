// Package permanent marks the errors of a program's own functions that no retry can mend.
package permanent

import "errors"

type marked struct{ error }

func (m marked) Unwrap() error { return m.error }

// Mark returns an error that reads like err, and for which Is is true. It returns nil for nil.
func Mark(err error) error {
	if err == nil {
		return nil
	}
	return marked{err}
}

// Is reports whether err is or wraps a result of Mark.
func Is(err error) bool {
	_, ok := errors.AsType[marked](err)
	return ok
}
