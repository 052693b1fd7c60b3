package file

import (
	"encoding/binary"
	"io/fs"
	"maps"
	"os"

	"github.com/zeebo/xxh3"
)

// If a pattern matches many files, the engine has readers for only a few at a time, and closes each at its end. Followed
// files stay open in keptFiles. If descriptors are too few for that, anything can happen to a file, as between two runs.

// SharesTasks allows the engine to do so.
func (s *source) SharesTasks() bool { return true }

// BeginSharing begins an execution that closes files and opens them again.
func (s *source) BeginSharing() (stop func()) {
	set := func(paused positions) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.paused = paused
	}
	set(positions{})
	s.hasShared.Store(true)
	if s.keepsFiles() {
		s.keepUnopened()
	}
	return func() { set(nil) }
}

// keepUnopened keeps the new files, whose turn can be far off. The engine polls all others at once.
func (s *source) keepUnopened() {
	descriptors.measure() // the state has been opened since the last count
	s.mu.Lock()
	unopened := maps.Clone(s.unopened)
	s.mu.Unlock()
	for _, split := range s.last.splits {
		path := s.names.pathOf(split.ID)
		if inode, isNew := unopened[path]; isNew {
			if info, err := os.Stat(path); err == nil && inodeOf(info) == inode {
				s.kept.addAt(path, path, info)
			}
		}
	}
}

func (s *source) isSharing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.paused != nil
}

// closesFiles reports whether followed files have been closed since the source was created.
func (s *source) closesFiles() bool { return s.follow && s.hasShared.Load() }

// Version returns a hash of the metadata of the file at a split's path, and of its own file if that was renamed or is only
// kept. It is 0 if there is none. Epochs commit it. Version also keeps the files that it finds, for which a restart opens no reader.
func (s *source) Version(split string) uint64 {
	path := s.names.pathOf(split)
	s.mu.Lock()
	renamed := s.renamed[path]
	s.mu.Unlock()
	b := make([]byte, 0, 64)
	found := make([]uint64, 0, 2)
	for _, name := range [...]string{path, renamed} {
		if name == "" {
			continue
		}
		if info, err := os.Stat(name); err == nil {
			b, found = appendMetadata(b, info), append(found, inodeOf(info))
			if s.keepsFiles() {
				s.kept.addAt(path, name, info)
			}
		}
	}
	for _, info := range s.kept.statOthers(path, found) {
		b = appendMetadata(b, info)
	}
	if len(b) == 0 {
		return 0
	}
	if s.follow { // an unterminated last line is no row then
		b = append(b, 1)
	}
	return xxh3.Hash(b) | 1
}

func appendMetadata(b []byte, info fs.FileInfo) []byte {
	b = binary.BigEndian.AppendUint64(b, inodeOf(info))
	b = binary.BigEndian.AppendUint64(b, uint64(info.Size()))
	return binary.BigEndian.AppendUint64(b, uint64(info.ModTime().UnixNano()))
}

// foundAt notes where the file of a split is.
func (s *source) foundAt(split, path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if path == split {
		delete(s.renamed, split)
	} else {
		s.renamed[split] = path
	}
}

// CanPause reports whether a new reader can continue cheaply after the last Read, and at the end has nothing to do
// before the version changes.
func (r *reader) CanPause() bool {
	switch found := r.rows.Found(); {
	case r.in == nil:
		return true
	case !r.end:
		_, plain := r.in.content.(*os.File)
		return plain
	case found > 0: // it has not looked for a successor
		return found < r.readRows() && !r.originals.full() && r.reads(r.path)
	}
	return r.last || !r.replaced // a new reader would begin the rotation's grace again
}

// Paused keeps the reader's files from other splits after it is closed, although no epoch has committed its position.
func (r *reader) Paused(position []byte) {
	s := r.source
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(position) > 0 {
		s.paused[r.path] = position
		delete(s.unopened, r.path)
	}
}

// CanPause is reader.CanPause.
func (r *replayReader) CanPause() bool { return r.file != nil && !r.file.end && r.file.CanPause() }

// Paused does nothing, since a replay claims no file.
func (r *replayReader) Paused([]byte) {}

// noteListed keeps the inodes of the files that are yet to be opened, and forgets what belongs to other splits than the listed.
func (s *source) noteListed(matches []match, listed func(split string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.renamed, func(split, _ string) bool { return !listed(split) })
	if s.paused != nil {
		return // the execution has the splits of an earlier listing
	}
	s.unopened = map[string]uint64{}
	for _, m := range matches {
		if s.committed.of(m.path).file == (identity{}) {
			s.unopened[m.path] = m.inode
		}
	}
}

// leftUnread returns the inode of a file that has left its path while it waited for its turn, or before its first rows
// were committed. info describes what is there now, and can be nil.
func (s *source) leftUnread(path string, info fs.FileInfo) (inode uint64, left bool) {
	if inode, kept := s.kept.first(path); kept {
		return inode, info == nil || inodeOf(info) != inode
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	inode, listed := s.unopened[path]
	return inode, listed && s.paused != nil && (info == nil || inodeOf(info) != inode)
}

// startLeft follows such a file if it was rotated or is kept. Otherwise Read decides about the one that is at the path now, which
// another split may have read.
func (r *reader) startLeft(inode uint64, replaced bool) error {
	_, err := r.choose(func(files *folder) (bool, error) {
		found, ok := files.byInode(inode)
		switch {
		case ok && r.source.hasOwnSplit(found):
			r.source.kept.remove(r.path, inode)
			return false, nil
		case ok && isRotation(r.path, found):
			files.seen[found] = occupant{inode: inode}
			return true, r.enterFound(files, found, position{})
		}
		if on, err := r.enterKept(files, inode, position{}); on || err != nil {
			return on, err
		}
		err := files.check(r.path)
		switch {
		case err != nil:
		case replaced:
			r.source.kept.noteGone(r.path, inode)
		default:
			r.source.kept.remove(r.path, inode)
			r.source.logger.Warn("a file is gone before it could be read; keep files until they have been read", "file", r.path)
		}
		return false, err
	})
	return err
}

// wasReplaced reports whether another file has taken the place of one that was followed to its end and closed. That is how
// files are published, and nothing shows whether the old one had grown, so it is not counted as a loss.
func (s *source) wasReplaced(at position, info fs.FileInfo) bool {
	return s.follow && at.isEnd() && inodeOf(info) != at.file.inode && s.isSharing()
}
