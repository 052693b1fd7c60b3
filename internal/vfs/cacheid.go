package vfs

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
