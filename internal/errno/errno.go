// Package errno recognizes system errors by their POSIX names on every operating system.
//
// On Windows, package syscall defines names such as EADDRINUSE, but no system call returns
// them. A test with errors.Is compiles there and is never true.
package errno

import (
	"errors"
	"slices"
	"syscall"
)

// Is reports whether err wraps one of the targets, or this system's equivalent of one.
func Is(err error, targets ...syscall.Errno) bool {
	got, _ := errors.AsType[syscall.Errno](err)
	if posix, ok := posixNames[got]; ok && slices.Contains(targets, posix) {
		return true
	}
	return slices.ContainsFunc(targets, func(target syscall.Errno) bool { return errors.Is(err, target) })
}
