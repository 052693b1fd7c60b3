package vfs

import "errors"

// AllSyncer is a file system that can make everything below it durable at once, which
// costs far less than thousands of syncs.
type AllSyncer interface {
	// SyncAll makes the contents and names of all files durable that are on the volume of
	// dir, those of other processes too.
	SyncAll(dir string) error
}

// SyncAll makes everything on the volume of dir durable, or returns errors.ErrUnsupported.
func SyncAll(fs FS, dir string) error {
	if s, ok := fs.(AllSyncer); ok {
		return s.SyncAll(dir)
	}
	return errors.ErrUnsupported
}

// SyncAll implements AllSyncer.
func (osFS) SyncAll(dir string) error { return syncVolume(dir) }
