//go:build !windows

package vfs

import (
	"cmp"
	"os"
)

// OpenShared opens a file that can be renamed or removed while it is open. On this system
// every file can.
func OpenShared(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, fileMode) }

func rename(oldname, newname string) error { return os.Rename(oldname, newname) }

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return cmp.Or(d.Sync(), d.Close())
}
