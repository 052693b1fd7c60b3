package file

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/vfs"
)

// sideFiles is the hidden directory beside an output in which a sink stages rows. A side file
// holds the format's header, if it has one, and the rows of one attempt at an epoch. Its name is
//
//	OWNER-NUMBER-ATTEMPT          while it is written
//	OWNER-NUMBER-ATTEMPT@OFFSET   once it is prepared
//
// OWNER is a hash of the pipeline's and the sink's name. NUMBER is one above that of the last
// committed side file, and ATTEMPT is random. OFFSET is where the rows belong in the output. It is
// in the name because a rename succeeds for only one of two workers that choose an offset.
type sideFiles struct {
	output, dir string
	owner       string
}

func newSideFiles(output, owner string) sideFiles {
	return sideFiles{
		output: output, dir: filepath.Join(filepath.Dir(output), "."+filepath.Base(output)+".millrace"),
		owner: fmt.Sprintf("%016x", xxh3.HashString(owner)),
	}
}

// sideID returns a side file's name without directory and offset.
func sideID(path string) string {
	id, _, _ := strings.Cut(filepath.Base(path), "@")
	return id
}

// create creates a side file that is no more public than the output.
func (s sideFiles) create(number uint64) (f *os.File, err error) {
	mode := outputMode
	if info, err := os.Stat(s.output); err == nil {
		mode = info.Mode().Perm()
	}
	name := filepath.Join(s.dir, fmt.Sprintf("%s-%d-%016x", s.owner, number, rand.Uint64()))
	for range 3 { // a worker that stops removes the directory if it is empty
		if err = s.makeDir(); err == nil {
			f, err = os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
		}
		if !isMissing(err) {
			break
		}
	}
	if vfs.OutOfFiles(err) {
		return nil, outage(fmt.Errorf("stage rows for %s: %w", s.output, err))
	}
	if err != nil {
		return nil, fmt.Errorf("stage rows for %s: %w; the sink needs to create files in the output's directory", s.output, err)
	}
	return f, nil
}

func (s sideFiles) makeDir() error {
	if exists, err := s.exists(); exists || err != nil {
		return err
	}
	if err := os.Mkdir(s.dir, 0o777); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(s.dir)
}

// exists rejects a link, through which another user could have files written or removed elsewhere.
func (s sideFiles) exists() (bool, error) {
	info, err := os.Lstat(s.dir)
	switch {
	case isMissing(err):
		return false, nil
	case err == nil && !info.IsDir():
		err = fmt.Errorf("%s is not a directory: move it away", s.dir)
	}
	return err == nil, err
}

// place durably assigns a side file its offset in the output.
func (s sideFiles) place(path string, offset int64) error {
	placed := filepath.Join(s.dir, fmt.Sprintf("%s@%d", sideID(path), offset))
	if err := os.Rename(path, placed); err != nil {
		return err
	}
	return syncDir(placed)
}

// find returns the path and offset of a prepared side file. The path is empty if it is gone.
func (s sideFiles) find(id string) (path string, offset int64, err error) {
	names, err := s.list()
	for _, name := range names {
		if text, ok := strings.CutPrefix(name, id+"@"); ok {
			if n, err := strconv.ParseUint(text, 10, 63); err == nil {
				return filepath.Join(s.dir, name), int64(n), nil
			}
		}
	}
	return "", 0, err
}

// remove removes the owner's side files up to a number, and those with the given ids. Files with
// higher numbers stay, since they may belong to a worker that has replaced this one.
func (s sideFiles) remove(upTo uint64, ids ...string) error {
	names, err := s.list()
	for _, name := range names {
		var number uint64
		_, foreign := fmt.Sscanf(name, s.owner+"-%d-", &number)
		if foreign == nil && number <= upTo || slices.Contains(ids, sideID(name)) {
			err = errors.Join(err, removeFile(filepath.Join(s.dir, name)))
		}
	}
	return err
}

func (s sideFiles) list() ([]string, error) {
	if exists, err := s.exists(); !exists {
		return nil, err
	}
	names, err := vfs.OS().List(s.dir)
	if isMissing(err) {
		return nil, nil
	}
	return names, err
}

// close removes the directory if it is empty.
func (s sideFiles) close() error {
	if exists, _ := s.exists(); !exists || os.Remove(s.dir) != nil {
		return nil
	}
	return syncDir(s.dir)
}

func openSide(path string) (*os.File, error) {
	return vfs.OpenShared(path, os.O_RDONLY|openNow|noLinks)
}

// removeFile removes a file if it exists.
func removeFile(path string) error {
	if err := os.Remove(path); !isMissing(err) {
		return err
	}
	return nil
}

// syncDir makes the names in a file's directory durable.
func syncDir(path string) error { return vfs.OS().SyncDir(filepath.Dir(path)) }
