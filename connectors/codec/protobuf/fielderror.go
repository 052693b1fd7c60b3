package protobuf

import (
	"fmt"
	"strings"
)

// fieldError is an error at a path such as items[2].sku.
type fieldError struct {
	path string
	err  error
}

func (e *fieldError) Error() string { return fmt.Sprintf("field %s: %v", e.path, e.err) }

func (e *fieldError) Unwrap() error { return e.err }

// within puts a name in front of the error's path. It returns err itself if name is "" or err is nil.
func within(name string, err error) error {
	inner, ok := err.(*fieldError)
	switch {
	case name == "" || err == nil:
		return err
	case !ok:
		return &fieldError{name, err}
	case strings.HasPrefix(inner.path, "["):
		return &fieldError{name + inner.path, inner.err}
	}
	return &fieldError{name + "." + inner.path, inner.err}
}

func withinElement(index int, err error) error { return within(fmt.Sprintf("[%d]", index), err) }
