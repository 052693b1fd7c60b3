package file

import (
	"io/fs"
	"os"
	"time"
)

// advance goes on behind the end of the file, if there is something: in the file that has
// taken its place at the path, or in one between the two. cut says that the file no
// longer has what was read of it.
func (r *reader) advance(cut bool) (bool, error) {
	if _, ok := r.pipe(); ok {
		return false, nil
	}
	if r.in != nil && r.in.limit > 0 { // a replay chooses its files itself
		if cut {
			return false, errRotated
		}
		return false, nil
	}
	info, err := os.Stat(r.path)
	r.source.setIdle(r.path, err != nil)
	if isMissing(err) {
		return false, nil // by log rotation, for a moment, or for good
	}
	if err != nil {
		return false, err
	}
	if r.in == nil {
		return r.enterNext(r.source.folderOf(r.path), "", r.at.file)
	}
	if !cut && (os.SameFile(info, r.in.info) || r.source.follow && !r.graceElapsed(info)) {
		return false, nil
	}
	at, err := parsePosition(r.position())
	if err != nil {
		return false, err
	}
	files := r.source.folderOf(r.path)
	found, ok := files.find(r.path, at.file)
	switch {
	case ok && (cut || !r.reads(found)):
		return true, r.enter(found, at) // the same text, in another file that may have more
	case cut:
		r.lost(at.file)
	case !r.last:
		if r.over && at.cut > 0 { // behind a line without an end there may be more now
			err = r.begin(r.in, at)
		}
		r.last = true
		return true, err
	}
	on, err := r.enterNext(files, found, at.file)
	if cut && !ok && !on && err == nil {
		return true, r.switchTo(files, r.path, at.past) // emptied, by hand perhaps
	}
	return on, err
}

// switchTo begins the file at path, and adds the one that was read so far to the history.
func (r *reader) switchTo(files *folder, path string, past []identity) error {
	end, err := parsePosition(r.position())
	if err != nil {
		return err
	}
	in, err := openInput(path)
	if err != nil {
		return err
	}
	r.history.add(end, len(files.rotations(r.path, laterNameOf)))
	return r.begin(in, position{past: past})
}

// reads says that the file at path is the one that is open.
func (r *reader) reads(path string) bool {
	info, err := os.Stat(path)
	return err == nil && os.SameFile(info, r.in.info)
}

// rotationGrace is how long the old file is read on after the new one has its first bytes: its
// writers may not all have changed over.
const rotationGrace = time.Second

// graceElapsed says that nothing more is written to the old file, now that info is at the path.
func (r *reader) graceElapsed(info fs.FileInfo) bool {
	if info.Size() == 0 {
		return false // the writer still has the old one
	}
	if r.moved.IsZero() {
		r.moved = time.Now()
	}
	return time.Since(r.moved) >= rotationGrace
}

// enterNext begins the file that came after the one at from, or, if that is not known,
// after the one that id is of. False means that there is none to read here. A file that is
// still empty is not begun: the position would not tell it from others.
func (r *reader) enterNext(files *folder, from string, id identity) (bool, error) {
	r.source.choosing.Lock()
	defer r.source.choosing.Unlock()
	past, paths := r.at.past, []string{r.path}
	if id.read > 0 {
		past = r.source.stillFound(files, r.path, append(past[:len(past):len(past)], id))
	}
	if id != (identity{}) {
		paths = append(files.between(r.path, from, id.mtime), r.path)
	}
	holders, err := r.source.holders()
	if err != nil {
		return false, err
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.Size() == 0 {
			continue
		}
		if path != r.path && r.source.hasOwnSplit(path) {
			continue
		}
		if holder, ok := holders[path]; ok && holder != r.path {
			continue
		}
		if err := r.switchTo(files, path, past); !isMissing(err) {
			return err == nil, err
		}
	}
	return false, nil
}
