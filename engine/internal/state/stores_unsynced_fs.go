package state

import "github.com/millrace/millrace/internal/vfs"

// unsyncedFS is the file system of temporary state, which nobody reads after a crash. Syncs would be most of
// the time of a short run.
type unsyncedFS struct{ vfs.FS }

func (unsyncedFS) SyncDir(string) error { return nil }

func (u unsyncedFS) Create(name string) (vfs.File, error) {
	f, err := u.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) SyncData() error { return nil }
