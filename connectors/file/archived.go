package file

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/textform"
)

// A descriptor would show the last rows of a file wherever it went. If a followed file lacks one, the source
// searches the places where log rotation leaves them.

// unreadableExts mark compressions that rotation uses, and the source cannot read.
var unreadableExts = []string{".xz", ".lzma", ".lz4", ".lz", ".lzo", ".Z", ".br"}

// findClosed looks outside the pattern for such a file, which folder.find has not found.
func (s *source) findClosed(files *folder, split string, id identity) (string, bool) {
	base := filepath.Base(split)
	for _, f := range append([]*folder{files}, files.subfolders()...) {
		namesake := filepath.Join(f.dir, base)
		_, err := os.Lstat(namesake)
		otherLog := f != files && err == nil // whose rotated files can have the same header
		for _, c := range f.rotations(namesake, archivedNameOf) {
			if c.path == split || s.hasOwnSplit(c.path) {
				continue
			}
			renamed := id.inode != 0 && inodeOf(c.info) == id.inode && !isReused(c.path, id)
			copied := !otherLog && (isRotation(split, c.path) || isCompressedName(c.path)) && id.canBe(c, false)
			if id.read == 0 { // the predecessor of an empty file can have its time
				copied = copied && c.info.ModTime().UnixMicro() > id.mtime
			}
			if (renamed || copied) && (id.read == 0 || f.holds(c.path, id)) {
				return c.path, true
			}
		}
	}
	return "", false
}

// archivedNameOf is like rotationOf, but also accepts base itself, and names such as app.log.old.gz. It refuses
// app10.log for app1.log.
func archivedNameOf(base, name string) (added string, ok bool) {
	added, ok = rotationOf(base, name)
	ok = ok && !strings.HasPrefix(name, strings.TrimSuffix(base, filepath.Ext(base))+added[:min(1, len(added))])
	return added, ok || name == base || strings.HasPrefix(name, base+".")
}

func isCompressedName(path string) bool { return textform.TrimCompressedExt(path) != path }

// trimArchiveExt removes the extension of any compression, readable or not.
func trimArchiveExt(path string) string {
	if ext := filepath.Ext(path); slices.Contains(unreadableExts, ext) {
		return strings.TrimSuffix(path, ext)
	}
	return textform.TrimCompressedExt(path)
}

// subfolders returns the folders directly within f.
func (f *folder) subfolders() []*folder {
	if f.within == nil {
		f.within = []*folder{}
		for _, e := range f.list() {
			if e.IsDir() {
				f.within = append(f.within, &folder{dir: filepath.Join(f.dir, e.Name()), source: f.source, seen: f.seen})
			}
		}
	}
	return f.within
}

// reportUnreadable reports a loss if the file was written to after it was read, and then compressed in a form that
// the source cannot read. These compressors keep the time of the last write.
func (s *source) reportUnreadable(files *folder, split string, id identity) {
	unreadable := func(base, name string) (string, bool) {
		ext := filepath.Ext(name)
		added, ok := archivedNameOf(base, strings.TrimSuffix(name, ext))
		return added, ok && slices.Contains(unreadableExts, ext)
	}
	for _, c := range files.rotations(split, unreadable) {
		if c.info.ModTime().UnixMicro() > id.mtime {
			s.env.Lose("file_gone", 0, c.path+" is newer than the last row that was read from "+split+", and any further rows in it cannot be read; "+
				"compress with gzip, zstd or bzip2, or one rotation later (delaycompress)")
			return
		}
	}
}
