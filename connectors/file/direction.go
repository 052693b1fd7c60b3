package file

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/vfs"
)

// Rotation either shifts the numbers, as logrotate does, or gives each file the next number, so that the numbers rise.
// Only the files' times tell which. A wrong guess would repeat some files and miss others, so a run stops if the times
// since the last run fit both.

// numberedFiles are the rotated files of a log that have counters.
type numberedFiles struct {
	log       string
	files     []sibling
	high, low sibling // the files with the highest and the lowest number
}

// numberedOf picks the numbered files from a log's rotations, and reports whether they have several numbers.
func numberedOf(log string, rotations []sibling) (n numberedFiles, several bool) {
	base := filepath.Base(log)
	files := slices.DeleteFunc(slices.Clone(rotations), func(s sibling) bool {
		added, _ := laterNameOf(base, filepath.Base(s.path))
		return !counted(added)
	})
	if len(files) == 0 {
		return numberedFiles{}, false
	}
	slices.SortStableFunc(files, func(a, b sibling) int { return older(base, a, b) })
	n = numberedFiles{log: log, files: files, high: files[0], low: files[len(files)-1]}
	return n, older(base, n.high, n.low) != 0
}

// rise reports whether the files alone show that the numbers rise.
func (n numberedFiles) rise() bool {
	if byTime(n.low, n.high) >= 0 {
		return false
	}
	if n.mayHaveTimeOfCompression() {
		plain, several := n.uncompressed()
		return several && plain.rise()
	}
	if log, err := os.Stat(n.log); err == nil && log.Size() > 0 && !log.ModTime().After(n.low.info.ModTime()) {
		return false // the files were copied by name, and have the times of that
	}
	// Otherwise a writer may have kept the older file open.
	return isCompressedName(n.low.path) || n.high.isCopyWithItsTime() || birthTimeAt(n.low.path) <= birthTimeAt(n.high.path)
}

// mayHaveTimeOfCompression reports whether the times rise with the numbers, but perhaps only since the file with the
// highest number was compressed last.
func (n numberedFiles) mayHaveTimeOfCompression() bool {
	return isCompressedName(n.high.path) && !isCompressedName(n.low.path) && byTime(n.low, n.high) < 0
}

func (n numberedFiles) uncompressed() (plain numberedFiles, several bool) {
	return numberedOf(n.log, slices.DeleteFunc(slices.Clone(n.files), func(s sibling) bool { return isCompressedName(s.path) }))
}

// checkOrder fails if nothing tells which rotated files follow found, which was read as id. resuming means that the
// reader has not watched the rotation.
func (r *reader) checkOrder(files *folder, found string, id identity, resuming bool) error {
	n, several := numberedOf(r.path, files.rotations(r.path, rotationOf))
	i := slices.IndexFunc(n.files, func(s sibling) bool { return s.path == found })
	if !several || i < 0 || r.finding || connector.AcceptsGap(r.source.env) {
		return nil
	}
	_, severalPlain := n.uncompressed()
	var hidden bool
	switch {
	case resuming && n.allHaveNewTimes(i, id):
		hidden = true
	case severalPlain || !n.mayHaveTimeOfCompression():
	case found != n.low.path: // if the numbers shift, the lowest was written after found
		hidden = n.low.info.ModTime().UnixMicro() < id.mtime
	case resuming && n.high.info.ModTime().UnixMicro() > id.mtime: // the highest is an older file, or an unread one
		hidden = !slices.ContainsFunc(r.history.ends, func(end position) bool { return files.holds(n.high.path, end.file) })
	}
	if hidden {
		return cmp.Or(files.check(r.path), hiddenOrderError(found))
	}
	return nil
}

// allHaveNewTimes reports whether something other than writing and rotation has given all files new times, since the
// i-th was read as id.
func (n numberedFiles) allHaveNewTimes(i int, id identity) bool {
	if slices.ContainsFunc(n.files, func(s sibling) bool { return s.info.ModTime().UnixMicro() <= id.mtime }) {
		return false
	}
	return !n.files[i].hasTimeOfLastRow(id) && !(i == 0 && n.shiftedInPlace(id))
}

// shiftedInPlace reports whether rotation itself explains the new time of the file with the highest number, which was
// read as id: rotation has copied that file and truncated the log. Compression is no such proof, since compressed files
// with rising numbers look the same after a copy.
func (n numberedFiles) shiftedInPlace(id identity) bool {
	if inodeOf(n.high.info) == id.inode || byTime(n.high, n.low) >= 0 && !n.mayHaveTimeOfCompression() {
		return false
	}
	log, err := os.Stat(n.log)
	return err == nil && inodeOf(log) == id.inode && !isReused(n.log, id)
}

// hasTimeOfLastRow reports whether a write explains the new time of the file that was read as id.
func (s sibling) hasTimeOfLastRow(id identity) bool {
	if inodeOf(s.info) == id.inode {
		return s.info.Size() > id.read
	}
	return s.isCopyWithItsTime()
}

// isCopyWithItsTime reports whether the file was created after it was last modified, as by cp -p.
func (s sibling) isCopyWithItsTime() bool { return birthTimeAt(s.path) > s.info.ModTime().UnixMicro() }

// birthTimeAt returns when the file at path was created, or 0 if that is unknown.
func birthTimeAt(path string) int64 {
	f, err := vfs.OpenShared(path, os.O_RDONLY|openNow)
	if err != nil {
		return 0
	}
	defer f.Close()
	return birthTime(f)
}

func hiddenOrderError(found string) error {
	return &connectors.SetupError{
		Problem: "it was rotated to " + found + ", and the times of its rotated files are misleading, so nothing tells which of them are unread",
		Fix: "compress all rotated files or none, give them times in the order in which they were written, for example with touch, " +
			"and run once with --accept-gap",
	}
}
