package file

import (
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/millrace/millrace/connectors"
)

// A reader chooses a file by several looks at its folder, and a rotation between any two gives the names to other
// files. So it opens its choice first, and then checks that each name still means what it meant at the first look.
// It makes the same check before it concludes that there is no file.

// maxChoices bounds the attempts at one choice.
const maxChoices = 20

// maxRelisted is up to how many splits each new one can afford to list the pattern again.
const maxRelisted = 256

var errOutdated = errors.New("it was rotated again while the next file was chosen")

// occupant is the file that has a name. The zero value is none.
type occupant struct {
	inode  uint64
	filled bool // empty files are skipped, but may be copies that have just begun
}

func occupantOf(info fs.FileInfo, err error) occupant {
	if err != nil {
		return occupant{}
	}
	return occupant{inodeOf(info), info.Size() > 0}
}

// choose calls try with a new listing until it does not return errOutdated.
func (r *reader) choose(try func(*folder) (bool, error)) (bool, error) {
	for range maxChoices {
		files := r.source.folderOf(r.path)
		files.seen = map[string]occupant{}
		files.see(r.path)
		if on, err := try(files); !errors.Is(err, errOutdated) {
			return on, err
		}
	}
	return false, connectors.Transient(errOutdated)
}

// mayBeTaken reports whether a new split must check that no other has read the file at its path. A rotation during or
// after the listing can have put one there.
func (r *reader) mayBeTaken() bool {
	s := r.source
	return s.pattern && s.follow && !r.finding && s.splits.Load() <= maxRelisted
}

// see precedes each look at a file.
func (f *folder) see(path string) {
	if _, known := f.seen[path]; !known && f.seen != nil {
		f.seen[path] = occupantOf(os.Stat(path))
	}
}

// check returns errOutdated if a name that was seen has changed its file, or if the split has a new rotated file.
func (f *folder) check(split string) error {
	if f.listed {
		now := folder{dir: f.dir}
		if !slices.Equal(f.rotatedNames(split, laterNameOf), now.rotatedNames(split, laterNameOf)) {
			return errOutdated
		}
	}
	for path, was := range f.seen {
		if occupantOf(os.Stat(path)) != was {
			return errOutdated
		}
	}
	return nil
}

// open opens the file that was seen at path, or returns errOutdated.
func (f *folder) open(path string) (*input, error) {
	in, err := openInput(path)
	switch {
	case isMissing(err):
		return nil, errOutdated
	case err == nil && inodeOf(in.info) != f.seen[path].inode:
		return nil, errors.Join(errOutdated, in.Close())
	}
	return in, err
}
