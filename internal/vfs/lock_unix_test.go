//go:build unix && !solaris && !aix

package vfs

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// A directory that was closed and opened again was "in use by another process", if the program
// had just begun to start a child.
func TestLockEndsThoughAChildSharesTheFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "lock")
	lock, err := OS().Lock(name)
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := unix.Dup(int(lock.(fileLock).file.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(inherited)
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	if lock, err = OS().Lock(name); err != nil {
		t.Fatal(err)
	}
	lock.Close()
}
