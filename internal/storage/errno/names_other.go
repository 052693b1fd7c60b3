//go:build !windows

package errno

import "syscall"

// posixNames is empty, because this system returns POSIX errors.
var posixNames = map[syscall.Errno]syscall.Errno{}
