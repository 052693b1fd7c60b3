// Package errno recognizes system errors by their POSIX names on every operating system.
//
// On Windows, package syscall defines names such as EADDRINUSE, but no system call returns
// them. A test with errors.Is compiles there and is never true.
package errno

import (
	"errors"
	"net"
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

// IsNetwork reports whether err is a network failure, such as a refused connection.
func IsNetwork(err error) bool {
	// Not net.Error: every syscall.Errno implements it, including a full disk.
	return errors.As(err, new(*net.OpError)) || errors.As(err, new(*net.DNSError))
}
