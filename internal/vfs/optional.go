package vfs

import "errors"

// Cached is a file system that can tell whether unsynced writes have survived.
type Cached interface {
	// CacheID names the cache that holds the unsynced writes below dir. The name changes
	// whenever they may have been dropped: with a reboot, or a new mount of the volume. It is
	// "" if that cannot be told.
	CacheID(dir string) string
}

// CacheID returns the CacheID of a Cached file system, and otherwise "".
func CacheID(fs FS, dir string) string {
	if c, ok := fs.(Cached); ok {
		return c.CacheID(dir)
	}
	return ""
}

// CacheID implements Cached.
func (osFS) CacheID(dir string) string {
	id, _ := cacheID(dir)
	return id
}

// CheckCacheID returns the reason why OS has no CacheID for dir. It returns nil if it has one,
// and for other file systems.
func CheckCacheID(fs FS, dir string) (err error) {
	if _, ok := fs.(osFS); ok {
		_, err = cacheID(dir)
	}
	return err
}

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
func (osFS) Total(dir string) (uint64, error) {
	_, total, err := volumeBytes(dir)
	return total, err
}
