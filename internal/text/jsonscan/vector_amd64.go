//go:build !purego

package jsonscan

import "golang.org/x/sys/cpu"

// vectorized reports whether the processor runs the functions below. GODEBUG=cpu.avx2=off clears it.
var vectorized = cpu.X86.HasAVX2 && cpu.X86.HasBMI1 && cpu.X86.HasBMI2 && cpu.X86.HasPCLMULQDQ

// vectorPlainEnd is wordPlainEnd, 32 bytes at a time. It needs len(v) >= vectorBytes and 0 <= p <= len(v).
//
//go:noescape
func vectorPlainEnd(v []byte, p int) int

// vectorNestedEnd returns the index after the object or array that opens at p, 64 bytes at a time.
// It returns 0 for a value that is malformed or deeper than vectorDepth, and may do so for one with
// a backslash outside a string in or after it. It needs len(v) >= blockBytes.
//
//go:noescape
func vectorNestedEnd(v []byte, p int) int
