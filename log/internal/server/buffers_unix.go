//go:build linux || darwin

package server

import "golang.org/x/sys/unix"

// mapBuffer is a buffer that takes memory as it is filled, where takeBuffer may clear
// all of it first, and that gives it back at unmapBuffer, not at the next garbage
// collection. It is for requests that are large or come slowly. If there can be none it
// is an ordinary one, and mapped is false.
func mapBuffer(n int) (buf []byte, mapped bool) {
	buf, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return make([]byte, n), false
	}
	return buf, true
}

// unmapBuffer ends the life of a mapped buffer. Whoever reads it after that ends the
// process, so a frame is dropped only when its handler has returned.
func unmapBuffer(buf []byte) { _ = unix.Munmap(buf) }
