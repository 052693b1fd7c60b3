package file

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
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
		return r.choose(func(files *folder) (bool, error) { return r.enterNext(files, "", r.at.file) })
	}
	waits := r.source.follow && !r.finding // a finder goes only where the split's reader has been
	if !cut && (os.SameFile(info, r.in.info) || waits && !r.graceElapsed(info)) {
		return false, nil
	}
	return r.choose(func(files *folder) (bool, error) { return r.leave(files, cut) })
}

// leave is advance for an open file that has been replaced or cut.
func (r *reader) leave(files *folder, cut bool) (bool, error) {
	at, err := parsePosition(r.position())
	if err != nil {
		return false, err
	}
	found, ok := files.find(r.path, at.file)
	switch {
	case ok && (cut || !r.reads(found)):
		if err := r.checkOrder(files, found, at.file, false); err != nil {
			return false, err
		}
		return true, r.enterFound(files, found, at) // a copy, which may have more content
	case !cut && !r.last:
		if r.over && at.cut > 0 { // the unterminated line may have grown
			err = r.begin(r.in, at)
		}
		r.last = true
		return true, err
	}
	on, err := r.enterNext(files, found, at.file)
	if !cut || err != nil {
		return on, err
	}
	switch {
	case !on && !files.seen[r.path].filled: // emptied, by hand or for the next export
		r.awaitText(at)
	case !on:
		err = r.switchTo(files, r.path, at.past)
	}
	if err == nil {
		r.lost(at.file)
	}
	return true, err
}

// awaitText closes the file but keeps its position, with which the next text at the path is compared.
func (r *reader) awaitText(at position) {
	r.queue.Stop()
	_ = r.in.Close() // it was only read
	r.textReader = textReader{shrink: r.shrink, at: at, buf: r.buf[:0]}
	r.rows.SingleLine = false
	r.final = nil
}

// switchTo adds the current file to the history and starts the file at path.
func (r *reader) switchTo(files *folder, path string, past []identity) error {
	end, err := parsePosition(r.position())
	if err != nil {
		return err
	}
	in, err := files.open(path)
	if err != nil {
		return err
	}
	head := make([]byte, headBytes)
	n, _ := in.ReadAt(head, 0) // begin reports an error
	if err := files.check(r.path); err != nil {
		return errors.Join(err, in.Close())
	}
	r.history.add(end, len(files.rotatedNames(r.path, laterNameOf)))
	err = r.begin(in, position{past: past})
	if _, plain := in.content.(*os.File); err == nil && plain && n > 0 && !stillStarts(in, head[:n]) {
		return connectors.Transient(errReplaced) // copied and truncated, perhaps before the first read
	}
	return err
}

func stillStarts(in *input, head []byte) bool {
	now := make([]byte, len(head))
	return readFull(in, now, 0) && bytes.Equal(now, head)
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
	holders := r.source.holders()
	for _, path := range paths {
		if !files.seen[path].filled || path == r.path && files.isRestored(path, from) {
			continue
		}
		if path != r.path && r.hasLeft(files, path) {
			continue
		}
		if path != r.path && r.source.hasOwnSplit(path) && (holders[path] != r.path || files.isAmong(r.path, path, past)) {
			continue
		}
		if holder, ok := holders[path]; ok && holder != r.path {
			continue
		}
		if path == r.path {
			return true, r.enterAtPath(files, from, past)
		}
		return true, r.switchTo(files, path, past)
	}
	return false, files.check(r.path)
}

// hasLeft reports whether the split has read the file at path before, whatever its name and time suggest.
func (r *reader) hasLeft(files *folder, path string) bool {
	return slices.ContainsFunc(r.history.ends, func(end position) bool { return untouched(path, end.file) && files.holds(path, end.file) })
}
