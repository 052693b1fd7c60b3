//go:build !linux && !darwin

package server

// mapBuffer is an ordinary buffer here, which may take all of its memory at once.
func mapBuffer(n int) (buf []byte, mapped bool) { return make([]byte, n), false }

func unmapBuffer([]byte) {}
