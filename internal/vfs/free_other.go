//go:build !linux && !darwin && !windows

package vfs

import "math"

// volumeBytes does not know: the disk counts as never full until a write says so.
func volumeBytes(string) (free, total uint64, err error) { return math.MaxInt64, math.MaxInt64, nil }
