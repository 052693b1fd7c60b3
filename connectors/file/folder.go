package file

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/millrace/millrace/connectors/internal/textform"
)

// folder is a lazily loaded listing of the directory of a file being read.
type folder struct {
	dir     string
	source  *source
	listed  bool
	entries []fs.DirEntry // by name; none if the folder cannot be read
	inodes  map[uint64]string
	within  []*folder           // see subfolders
	seen    map[string]occupant // by path; nil outside reader.choose
}

// folderOf returns the folder that contains path.
func (s *source) folderOf(path string) *folder {
	return &folder{dir: filepath.Dir(path), source: s}
}

func (f *folder) list() []fs.DirEntry {
	if !f.listed {
		f.entries, _ = os.ReadDir(f.dir)
		f.listed = true
	}
	return f.entries
}

// sibling is a file in a folder.
type sibling struct {
	path string
	info fs.FileInfo
}

// rotations returns the files whose names mark them as rotated versions of path, oldest first.
func (f *folder) rotations(path string, is func(base, name string) (string, bool)) []sibling {
	var found []sibling
	for _, name := range f.rotatedNames(path, is) {
		other := filepath.Join(f.dir, name)
		f.see(other)
		if info, err := os.Lstat(other); err == nil {
			found = append(found, sibling{other, info})
		}
	}
	base := filepath.Base(path)
	slices.SortStableFunc(found, func(a, b sibling) int { return older(base, a, b) })
	if n, several := numberedOf(path, found); several && n.rise() {
		slices.Reverse(found) // for equal times
		slices.SortStableFunc(found, byTime)
	}
	return found
}

// rotatedNames returns the sorted names of those files.
func (f *folder) rotatedNames(path string, is func(base, name string) (string, bool)) (names []string) {
	base := filepath.Base(path)
	stem := strings.TrimSuffix(base, filepath.Ext(base))
	entries := f.list()
	first := sort.Search(len(entries), func(i int) bool { return entries[i].Name() >= stem })
	for _, e := range entries[first:] {
		if !strings.HasPrefix(e.Name(), stem) {
			break
		}
		if _, ok := is(base, e.Name()); ok && e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	return names
}

// rotationOf reports whether name is a rotated name of base and returns the added part: 2 for
// app.log.2.gz, 20260304 for app-20260304.log, or "" if base was only compressed.
func rotationOf(base, name string) (added string, ok bool) {
	plain := textform.TrimCompressedExt(name)
	if plain == base {
		return "", name != base
	}
	ext := filepath.Ext(base)
	added, ok = strings.CutPrefix(plain, base)
	if !ok {
		added, ok = strings.CutPrefix(plain, strings.TrimSuffix(base, ext))
		if ok {
			added, ok = strings.CutSuffix(added, ext)
		}
	}
	added = strings.TrimLeft(added, ".-_")
	return added, ok && added != "" && added[0] >= '0' && added[0] <= '9' && strings.Trim(added, "0123456789.:-_+TZ") == ""
}

// laterNameOf is like rotationOf, but also accepts app.log.2 for app.log.1. Use it when the file's
// content is known.
func laterNameOf(base, name string) (added string, ok bool) {
	if added, ok = rotationOf(base, name); ok {
		return added, ok
	}
	dot := strings.LastIndexByte(base, '.')
	if dot < 0 || !counted(base[dot+1:]) {
		return "", false
	}
	added, ok = rotationOf(base[:dot], name)
	return added, ok && counted(added)
}

// older orders rotated files, oldest first: by descending counter, or else by modification time.
func older(base string, a, b sibling) int {
	x, _ := laterNameOf(base, filepath.Base(a.path))
	y, _ := laterNameOf(base, filepath.Base(b.path))
	if counted(x) && counted(y) {
		return cmp.Or(len(y)-len(x), strings.Compare(y, x))
	}
	return cmp.Or(byTime(a, b), strings.Compare(x, y))
}

func byTime(a, b sibling) int { return a.info.ModTime().Compare(b.info.ModTime()) }

// counted reports whether a rotation suffix is a counter rather than a date.
func counted(added string) bool {
	return added != "" && len(added) <= 4 && strings.Trim(added, "0123456789") == ""
}

// byInode finds a file of the folder by its inode.
func (f *folder) byInode(inode uint64) (string, bool) {
	if inode == 0 {
		return "", false
	}
	if f.inodes == nil {
		f.inodes = map[uint64]string{}
		for _, e := range f.list() {
			if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
				f.inodes[inodeOf(info)] = filepath.Join(f.dir, e.Name())
			}
		}
	}
	path, ok := f.inodes[inode]
	return path, ok
}

// find locates the file that was read at path. It may still be there, possibly rewritten by an
// editor or rsync, or log rotation may have renamed, copied or compressed it.
func (f *folder) find(path string, id identity) (string, bool) {
	if id.read == 0 { // every file matches an empty prefix
		return path, untouched(path, id)
	}
	here := f.holds(path, id)
	if here && (!id.short() || untouched(path, id)) {
		return path, true
	}
	// A short prefix, such as a daily file's header, can match by chance. In that case the file with a
	// rotated name is the old one.
	moved, ok := f.moved(path, id, here)
	if here && !(ok && isRotation(path, moved)) {
		return path, true
	}
	return moved, ok
}

// moved looks for the file under other names. alike means that the file at path also matches.
func (f *folder) moved(path string, id identity, alike bool) (string, bool) {
	if other, ok := f.byInode(id.inode); ok && other != path && f.holds(other, id) && !isReused(other, id) {
		return other, true
	}
	for _, s := range f.rotations(path, laterNameOf) {
		if id.canBe(s, alike) && f.holds(s.path, id) {
			return s.path, true
		}
	}
	return f.decompressed(path, id)
}

// decompressed looks for what gunzip has made of the file at path, among the pattern's files that no split has begun.
func (f *folder) decompressed(path string, id identity) (string, bool) {
	plain := textform.TrimCompressedExt(path)
	if plain == path {
		return "", false
	}
	is := func(other string) bool {
		return f.source.hasOwnSplit(other) && !f.source.hasBegun(other) && f.holds(other, id)
	}
	if is(plain) {
		return plain, true
	}
	for _, s := range f.rotations(plain, laterNameOf) {
		if !isCompressedName(s.path) && s.info.ModTime().UnixMicro() == id.mtime && is(s.path) {
			return s.path, true
		}
	}
	return "", false
}

// canBe reports whether s's modification time allows it to be a copy of the file that was read.
// Copying gives a later time and compressing keeps it, so a short match in an older file proves
// nothing. If alike is set, an uncompressed copy must be strictly later.
func (id identity) canBe(s sibling, alike bool) bool {
	written := s.info.ModTime().UnixMicro()
	return !id.short() || written > id.mtime || written == id.mtime && (!alike || textform.TrimCompressedExt(s.path) != s.path)
}

// untouched reports whether the file at path is unchanged since it was last read.
func untouched(path string, id identity) bool {
	info, err := os.Stat(path)
	return err == nil && id.isUntouched(info)
}

func (id identity) isUntouched(info fs.FileInfo) bool {
	return inodeOf(info) == id.inode && info.ModTime().UnixMicro() == id.mtime
}

func isRotation(path, other string) bool {
	_, ok := laterNameOf(filepath.Base(path), filepath.Base(other))
	return ok
}

// holds reports whether the file at path starts with the bytes that id describes.
func (f *folder) holds(path string, id identity) bool {
	f.see(path)
	return f.source.probeCache.ask(path, probeKey{id: id}, func(in *input) bool { return id.matches(in) })
}

// hasMore reports whether a file has content after a position.
func (f *folder) hasMore(path string, at position) bool {
	read := at.offset
	if at.cut > 0 {
		read = at.file.read
	}
	return f.source.probeCache.ask(path, probeKey{id: at.file, behind: read + 1}, func(in *input) bool { return readFull(in, make([]byte, 1), read) })
}

// probeCache caches checks on compressed files, because each one requires decompression.
type probeCache struct {
	mu    sync.Mutex
	known map[probeKey]bool // guarded by mu
}

type probeKey struct {
	id     identity
	behind int64 // the offset that hasMore probes, plus 1
	copyOf bool  // it asks whether the file is a copy of id

	path  string // if the system has no inodes
	inode uint64
	size  int64
	mtime int64
}

// maxProbes limits the size of a probeCache.
const maxProbes = 10_000

// ask returns the answer for a file, cached if the file is compressed, or false if it cannot be opened.
func (u *probeCache) ask(path string, key probeKey, answer func(*input) bool) bool {
	in, err := openInput(path)
	if err != nil {
		return false
	}
	defer in.Close()
	if _, ok := in.content.(*decompressor); !ok {
		return answer(in)
	}
	key.inode = inodeOf(in.info)
	key.size = in.info.Size()
	key.mtime = in.info.ModTime().UnixMicro()
	if key.inode == 0 {
		key.path = in.path
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	is, ok := u.known[key]
	if !ok {
		is = answer(in)
		if u.known == nil || len(u.known) >= maxProbes {
			u.known = map[probeKey]bool{}
		}
		u.known[key] = is
	}
	return is
}

// between returns the rotated versions of path that are newer than from, excluding path itself. If
// from is "", it returns those modified after mtime. It omits the second form of a file that is being compressed or decompressed.
func (f *folder) between(path, from string, mtime int64) []string {
	rotations := f.rotations(path, rotationOf)
	after := slices.IndexFunc(rotations, func(s sibling) bool { return s.path == from }) + 1
	var found []string
	for _, s := range rotations[after:] {
		if (after > 0 || s.info.ModTime().UnixMicro() > mtime) && !f.isSecondForm(s.path, from, rotations) {
			found = append(found, s.path)
		}
	}
	return found
}
