package vfstest

import (
	"testing"

	"github.com/millrace/millrace/internal/vfs"
)

func TestCacheIDOfTheOS(t *testing.T) {
	dir := t.TempDir()
	id := vfs.CacheID(vfs.OS(), dir)
	if id == "" {
		t.Skip("this system cannot tell")
	}
	if again, other := vfs.CacheID(vfs.Watch(vfs.OS()), dir), vfs.CacheID(vfs.OS(), t.TempDir()); again != id || other == id {
		t.Errorf("%q, then %q, and %q for another directory", id, again, other)
	}
}
