package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Initialized reports whether dir may hold a node's data. It is false only if Open would give
// the directory a new identity.
func Initialized(fsys vfs.FS, dir string) bool {
	_, err := fsys.Stat(dir + "/" + nodeFile)
	return !errors.Is(err, fs.ErrNotExist)
}

// LockEmpty creates and locks a data directory without initializing it. It returns ErrRefused
// unless the directory is empty, apart from the caller's entries.
func LockEmpty(fsys vfs.FS, dir string, entries ...string) (io.Closer, error) {
	lock, err := lockDir(fsys, dir)
	if err != nil {
		return nil, err
	}
	names, err := fsys.List(dir)
	if err == nil {
		var isNew bool
		if isNew, err = checkEntries(&Options{FS: fsys, Dir: dir, Entries: entries}, names); err == nil && !isNew {
			err = dirError(dir, "already holds a node's data: use an empty directory")
		}
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// lockDir locks a data directory, creating it if necessary.
func lockDir(fsys vfs.FS, dir string) (io.Closer, error) {
	if err := vfs.MkdirAll(fsys, dir); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	lock, err := fsys.Lock(dir + "/" + lockFile)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, inUse{dirError(dir, "is in use by another process: stop that one or use another directory")}
	} else if err != nil {
		return nil, fmt.Errorf("lock data directory: %w", err)
	}
	return lock, nil
}

// LockStopped locks an existing data directory for a tool, without recovering or changing it.
func LockStopped(fsys vfs.FS, dir string) (Identity, io.Closer, error) {
	payload, err := segment.ReadFrame(fsys, dir+"/"+nodeFile, segment.KindNode)
	if errors.Is(err, fs.ErrNotExist) || err == nil && payload == nil {
		return Identity{}, nil, dirError(dir, "holds no file %q: it is not a node's data directory", nodeFile)
	} else if err != nil {
		return Identity{}, nil, dirFileError(dir, err)
	}
	id, err := decodeNode(payload)
	if err != nil {
		return Identity{}, nil, dirFileError(dir, fmt.Errorf("%s: %w", nodeFile, err))
	}
	lock, err := lockDir(fsys, dir)
	return id, lock, err
}
