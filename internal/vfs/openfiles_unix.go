//go:build linux || darwin

package vfs

import (
	"math"

	"golang.org/x/sys/unix"
)

// MaxOpenFiles returns the file descriptor limit. The Go runtime has already raised the soft
// limit to the hard one.
func MaxOpenFiles() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt
	}
	return int(min(limit.Cur, math.MaxInt))
}
