package file

import (
	"fmt"
	"os"
	"slices"
	"time"
)

// countingCost is how much each descriptor lengthens the time between two counts of them.
const countingCost = time.Millisecond

// keepsFiles reports whether the source uses its keptFiles.
func (s *source) keepsFiles() bool { return s.follow && s.pattern }

// StandBy closes the kept files. Another worker reads them now, and deleted ones would occupy the disk.
func (s *source) StandBy() { s.kept.clear() }

// watchDescriptors adapts to what the rest of the process has open, and warns of files that lack a descriptor.
func (s *source) watchDescriptors() {
	if !time.Now().Before(s.nextCount) {
		s.nextCount = time.Now().Add(time.Duration(descriptors.measure()) * countingCost)
	}
	short, vanished, example := s.kept.takeShortage()
	if !short || !s.closesFiles() { // or each file has a reader
		return
	}
	if !s.warnedShort {
		s.warnedShort = true
		s.logger.Warn(fmt.Sprintf("the limit of %d open files is too low to keep all followed files open, so the quietest are closed, "+
			"and rows that one gains just before it is removed can be missed; raise the hard limit to %d "+
			"(ulimit -n as root, LimitNOFILE of systemd, --ulimit nofile of Docker), or remove old files", maxOpenFiles(), descriptors.enough()), "path", s.path)
	}
	if vanished > 0 {
		s.logger.Warn("files were removed or replaced while the limit on open files kept them closed; any rows that they had just gained are not read",
			"files", vanished, "file", example)
	}
}

// reviewKept closes the kept files that are no longer needed. It returns the splits that the pattern does not match,
// but whose file has more to read. matches and paths, the splits that they name, are sorted.
func (s *source) reviewKept(matches []match, paths []string, committed positions) (unfinished []string) {
	matched := func(split string) bool {
		_, found := slices.BinarySearch(paths, split)
		return found
	}
	for split, files := range s.kept.unsettled(matched) {
		at := committed.of(split)
		unread := at.file == identity{}
		i, exists := findMatch(matches, split)
		for _, f := range files {
			inPlace, current := exists && matches[i].inode == f.inode, unread || at.file.inode == f.inode
			switch {
			case matched(split) && (inPlace || current), current && !unread && s.isRenamed(split, f.inode):
				f.departure = nil
			case inPlace: // it belongs to another split
				s.kept.remove(split, f.inode)
			case s.reviewDeparted(split, f, at, current):
				unfinished = append(unfinished, split)
			}
		}
	}
	return unfinished
}

// isRenamed reports whether a split's file is where the source has last found it.
func (s *source) isRenamed(split string, inode uint64) bool {
	s.mu.Lock()
	path := s.renamed[split]
	s.mu.Unlock()
	info, err := os.Stat(path)
	return err == nil && inodeOf(info) == inode
}

// reviewDeparted reports whether a file that has left its path must still be read. current is set if the split's
// committed position, at, is in that file or before it.
func (s *source) reviewDeparted(split string, f *keptFile, at position, current bool) bool {
	now, first := time.Now(), f.departure == nil
	if first {
		f.departure = &departure{since: now}
	}
	d := f.departure
	if current {
		in := s.kept.open(split, f.inode)
		if in == nil {
			if at.file == (identity{}) { // hasMore searches for any other
				s.kept.noteGone(split, f.inode)
			}
			return false
		}
		defer in.Close()
		grown := !first && in.info.Size() != d.size
		if first || grown || d.unread {
			d.size, d.unread = in.info.Size(), s.hasRow(split, in, at)
		}
		if grown || d.unread {
			d.active = now
		}
		if now.Sub(d.active) < goneAfter {
			return true
		}
	}
	if now.Sub(d.since) >= goneAfter {
		s.kept.remove(split, f.inode)
	}
	return false
}

// hasRow reports whether a reader would find a row after a position. A last line without an end is none, and must
// not keep a deleted file open for ever.
func (s *source) hasRow(split string, in *input, at position) bool {
	if at.offset == in.info.Size() && at.isEnd() || at.file.read > 0 && !at.file.matches(in) {
		return false
	}
	r := &reader{source: s, path: split, textReader: textReader{shrink: shrinkFor(s.splits.Load())}, finding: true}
	defer r.Close()
	if r.newDecoder() != nil || r.begin(in, at) != nil {
		return false
	}
	_, _, found, _ := r.line()
	return found
}

// enterKept continues a file that has left the split's path through its kept descriptor, as if the reader had been open
// all the time. It reports whether it has done so.
func (r *reader) enterKept(files *folder, inode uint64, at position) (bool, error) {
	s := r.source
	in := s.kept.open(r.path, inode)
	if in == nil {
		return false, nil
	}
	info, err := os.Stat(r.path)
	switch {
	case err == nil && os.SameFile(info, in.info), at.file.read > 0 && !at.file.matches(in):
		return false, in.Close()
	case at.file.read == 0 && s.movedWithinPattern(files, r.path, in):
		s.kept.remove(r.path, inode)
		return false, in.Close()
	}
	failed := r.begin(in, at)
	if err == nil && info.Size() > 0 && info.ModTime().Before(time.Now()) {
		r.moved = info.ModTime() // or each of many replaced files would keep its task for the whole grace
	}
	return true, failed
}

// movedWithinPattern reports whether an unread file has another name in the pattern now. No position ties it to its
// old split, so it is read under that name.
func (s *source) movedWithinPattern(files *folder, split string, in *input) bool {
	path, ok := files.byInode(inodeOf(in.info))
	if id, _ := identifyHead(in); !ok && id.read > 0 {
		id.mtime = in.info.ModTime().UnixMicro()
		path, ok = files.moved(split, id, false)
	}
	return ok && s.hasOwnSplit(path)
}
