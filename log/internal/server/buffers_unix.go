//go:build linux || darwin

package server

import "golang.org/x/sys/unix"

// mapBuffer returns an anonymous mapping for a large or slow request. Unlike a heap buffer
// it takes memory only as it is filled, and unmapBuffer frees it without waiting for the
// garbage collector. If mmap fails, it returns a heap buffer and false.
func mapBuffer(n int) (buf []byte, mapped bool) {
	buf, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return make([]byte, n), false
	}
	return buf, true
}

// unmapBuffer frees a mapped buffer. Any later access crashes the process, so a frame that
// a request aliases is released only after its handler returns.
func unmapBuffer(buf []byte) { _ = unix.Munmap(buf) }
