package vfs

import (
	"io"
	"io/fs"
	"os"
	"sort"
)

// OS returns the operating system's file system. It creates files with mode 0640 and
// directories with 0700, since a log holds users' data and credentials.
func OS() FS { return osFS{} }

const (
	fileMode = 0o640
	dirMode  = 0o700
)

// MakePrivate closes a directory to all but its owner. Only OS has permissions.
func MakePrivate(fsys FS, dir string) error {
	if _, ok := fsys.(osFS); !ok {
		return nil
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() == dirMode {
		return err
	}
	return os.Chmod(dir, dirMode)
}

type osFS struct{}

func (osFS) Create(name string) (File, error) {
	return openOS(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC|os.O_APPEND)
}

func (osFS) Open(name string) (File, error) { return openOS(name, os.O_RDONLY) }

func (osFS) OpenAppend(name string) (File, error) { return openOS(name, os.O_RDWR|os.O_APPEND) }

func (osFS) OpenWrite(name string) (File, error) { return openOS(name, os.O_RDWR) }

func (osFS) Link(oldname, newname string) error { return os.Link(oldname, newname) }

func (osFS) Remove(name string) error { return os.Remove(name) }

func (osFS) RemoveAll(name string) error { return os.RemoveAll(name) }

func (osFS) Rename(oldname, newname string) error { return rename(oldname, newname) }

func (osFS) MkdirAll(dir string) error { return os.MkdirAll(dir, dirMode) }

func (osFS) List(dir string) ([]string, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	names, err := d.Readdirnames(-1)
	sort.Strings(names)
	return WithoutLitter(names), err
}

func (osFS) Stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

func (osFS) SyncDir(dir string) error { return syncDir(dir) }

func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	if err := lockFile(f); err != nil {
		_ = f.Close()
		return nil, &fs.PathError{Op: "lock", Path: name, Err: err}
	}
	return fileLock{f}, nil
}

type fileLock struct{ file *os.File }

// Close unlocks before it closes: a child process shares the open file between its fork and its exec.
func (l fileLock) Close() error {
	unlockFile(l.file)
	return l.file.Close()
}

func (osFS) Free(dir string) (uint64, error) {
	n, _, err := volumeBytes(dir)
	if err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return n, nil
}

// osFile adds to os.File what the standard library does not have: a sync of the
// contents alone.
type osFile struct{ *os.File }

func openOS(name string, flag int) (File, error) {
	f, err := OpenShared(name, flag)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (f osFile) SyncData() error {
	if err := syncData(f.File); err != nil {
		return &fs.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
