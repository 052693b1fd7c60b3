package vfs

import "errors"

// Sized is a file system that knows the size of its volumes.
type Sized interface {
	// Total returns the size in bytes of the volume that holds dir.
	Total(dir string) (uint64, error)
}

// Total returns the size in bytes of the volume that holds dir, or errors.ErrUnsupported.
func Total(fs FS, dir string) (uint64, error) {
	if s, ok := fs.(Sized); ok {
		return s.Total(dir)
	}
	return 0, errors.ErrUnsupported
}

// Total implements Sized.
func (osFS) Total(dir string) (uint64, error) { return totalBytes(dir) }
