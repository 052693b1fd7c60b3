package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/windows"
)

// renameTimeout limits the wait for readers and virus scanners: Windows cannot rename a
// directory while a file in it is open.
const renameTimeout = 5 * time.Second

// OpenShared opens a file that can be renamed or removed while it is open, which os.OpenFile
// prevents on Windows. It supports O_RDONLY, O_RDWR, and O_CREATE together with O_TRUNC.
func OpenShared(name string, flag int) (*os.File, error) {
	var access, disposition uint32 = windows.GENERIC_READ, windows.OPEN_EXISTING
	if flag&os.O_RDWR != 0 {
		access |= windows.GENERIC_WRITE
	}
	if flag&os.O_CREATE != 0 {
		disposition = windows.CREATE_ALWAYS
	}
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	const allowDirectory = windows.FILE_FLAG_BACKUP_SEMANTICS
	var handle windows.Handle
	wide, err := windows.UTF16PtrFromString(name)
	if err == nil {
		handle, err = windows.CreateFile(wide, access, share, nil, disposition, allowDirectory, 0)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(handle), name), nil
}

// Write seeks in place of O_APPEND, because Windows cannot truncate a file in append mode.
func (f osFile) Write(p []byte) (int, error) {
	if _, err := f.Seek(0, io.SeekEnd); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

func rename(oldname, newname string) error {
	for deadline := time.Now().Add(renameTimeout); ; time.Sleep(10 * time.Millisecond) {
		err := os.Rename(oldname, newname)
		inUse := errors.Is(err, windows.ERROR_ACCESS_DENIED) || errors.Is(err, windows.ERROR_SHARING_VIOLATION)
		if !inUse || time.Now().After(deadline) {
			return err
		}
		if replaceOpen(oldname, newname) {
			return nil
		}
	}
}

// replaceOpen renames a file over an open one in the same directory, and reports whether it
// could. Unlike os.Rename, os.Root asks NTFS for POSIX semantics.
func replaceOpen(oldname, newname string) bool {
	dir := filepath.Dir(oldname)
	if dir != filepath.Dir(newname) {
		return false
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return false
	}
	defer root.Close()
	return root.Rename(filepath.Base(oldname), filepath.Base(newname)) == nil
}

// syncDir has nothing to do: NTFS journals its directories and offers no call
// that flushes one. What is missing is still an error.
func syncDir(dir string) error {
	_, err := os.Stat(dir)
	return err
}

func lockFile(f *os.File) error {
	err := windows.LockFileEx(windows.Handle(f.Fd()),
		windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, new(windows.Overlapped))
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) || errors.Is(err, windows.ERROR_IO_PENDING) {
		return ErrLocked
	}
	return err
}

func volumeBytes(dir string) (free, total uint64, err error) {
	p, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return 0, 0, err
	}
	err = windows.GetDiskFreeSpaceEx(p, &free, &total, nil)
	return free, total, err
}

// unlockFile leaves it to Close, since no child inherits the handle.
func unlockFile(*os.File) {}
