package storage

import (
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/vfs"
)

// RestoringFile is the first file that a restore creates, and its removal is the last step. Open
// refuses a directory that has it, unless it is among Options.Entries.
const RestoringFile = "unfinished-restore"

// CheckRestorable returns ErrRefused unless dir is missing or empty, or holds only what an
// unfinished restore has written, which it returns. entries are as in Options.
func CheckRestorable(fsys vfs.FS, dir string, entries ...string) (leftovers []string, err error) {
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, name := range names {
		ours := slices.Contains(knownEntries, strings.TrimSuffix(name, vfs.TempSuffix)) || slices.Contains(entries, name)
		switch {
		case name == lockFile || name == RestoringFile || name == "lost+found":
		case ours && slices.Contains(names, RestoringFile):
			leftovers = append(leftovers, name)
		default:
			return nil, dirError(dir, "is not empty (it holds %q), and a restore overwrites nothing: use an empty directory", name)
		}
	}
	return leftovers, nil
}

// BeginRestore marks a directory that CheckRestorable accepts, and removes its leftovers. The
// returned lock keeps other restores out.
func BeginRestore(fsys vfs.FS, dir string, entries ...string) (io.Closer, error) {
	servers, err := lockDir(fsys, dir)
	if err != nil {
		return nil, err
	}
	defer servers.Close()
	leftovers, err := CheckRestorable(fsys, dir, entries...)
	if err != nil {
		return nil, err
	}
	lock, err := fsys.Lock(dir + "/" + RestoringFile)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, dirError(dir, "is being restored by another process: wait for that one, or stop it")
	} else if err != nil {
		return nil, err
	}
	for _, name := range leftovers {
		err = errors.Join(err, fsys.RemoveAll(dir+"/"+name))
	}
	if err := errors.Join(err, fsys.SyncDir(dir)); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// FinishRestore releases the lock of BeginRestore, and lets a node open the directory.
func FinishRestore(fsys vfs.FS, dir string, lock io.Closer) error {
	others, err := lockDir(fsys, dir)
	if err != nil {
		return errors.Join(err, lock.Close())
	}
	defer others.Close()
	if err := errors.Join(lock.Close(), fsys.Remove(dir+"/"+RestoringFile)); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}
