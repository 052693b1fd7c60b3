//go:build !linux && !darwin

package server

// mapBuffer falls back to a heap buffer, which may commit all its memory at once.
func mapBuffer(n int) (buf []byte, mapped bool) { return make([]byte, n), false }

func unmapBuffer([]byte) {}
