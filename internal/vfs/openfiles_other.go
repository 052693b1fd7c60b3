//go:build !linux && !darwin

package vfs

import "math"

// MaxOpenFiles returns the file descriptor limit, which is unknown on this system.
func MaxOpenFiles() int { return math.MaxInt }
