package file

import (
	"io/fs"
	"os"
	"time"
)

// advance continues at the end of a file with its successor, if any: the next rotated file or the
// one now at the path. cut means that the open file was truncated or rewritten.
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
	r.replaced = err == nil && r.in != nil && info.Size() > 0 && !os.SameFile(info, r.in.info)
	if isMissing(err) {
		return false, nil // deleted, or in the middle of a rotation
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
	if !ok { // a further rotation may have outdated the listing
		files = r.source.folderOf(r.path)
		found, ok = files.find(r.path, at.file)
	}
	switch {
	case ok && (cut || !r.reads(found)):
		return true, r.enter(found, at) // a copy, which may have more content
	case cut:
		r.lost(at.file)
	case !r.last:
		if r.over && at.cut > 0 { // the unterminated line may have grown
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

// switchTo adds the current file to the history and starts the file at path.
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

// reads reports whether path refers to the open file.
func (r *reader) reads(path string) bool {
	info, err := os.Stat(path)
	return err == nil && os.SameFile(info, r.in.info)
}

// rotationGrace is how long the old file is still read after the new one gets its first bytes,
// because some writers may not have switched yet.
const rotationGrace = time.Second

// graceElapsed reports whether the old file is finished. info describes its replacement.
func (r *reader) graceElapsed(info fs.FileInfo) bool {
	if info.Size() == 0 {
		return false // the writer still has the old one
	}
	if r.moved.IsZero() {
		r.moved = time.Now()
	}
	return time.Since(r.moved) >= rotationGrace
}

// enterNext starts the file that follows from, or id if from is unknown, and reports whether there
// is one. It skips empty files, because a position could not identify them.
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
	if from != "" && id.read > 0 && !files.holds(from, id) {
		return false, nil // it was rotated again meanwhile, so the paths name other files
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
