package file

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

// match is a file of a pattern.
type match struct {
	path       string
	inode      uint64
	size       int64
	modifiedNs int64
}

func matchOf(path string, info fs.FileInfo) match {
	return match{path, inodeOf(info), info.Size(), info.ModTime().UnixNano()}
}

// mtime returns the time as an identity has it.
func (m match) mtime() int64 { return time.Unix(0, m.modifiedNs).UnixMicro() }

func sortMatches(matches []match) {
	slices.SortFunc(matches, func(a, b match) int { return strings.Compare(a.path, b.path) })
}

// findMatch searches matches that are sorted by path.
func findMatch(matches []match, path string) (int, bool) {
	return slices.BinarySearchFunc(matches, path, func(m match, path string) int { return strings.Compare(m.path, path) })
}

// matches returns the regular files that match the pattern, without duplicate links, and the directories that it listed.
func (s *source) matches() (_ []match, dirs []string) {
	paths, dirs := s.glob.List()
	slices.Sort(paths)
	files := make([]match, 0, len(paths))
	var links []match
	for _, p := range paths {
		into := &files
		info, err := os.Lstat(p)
		if err == nil && info.Mode()&fs.ModeSymlink != 0 {
			into = &links
			info, err = os.Stat(p)
		}
		if err == nil && info.Mode().IsRegular() { // not deleted meanwhile, and no folder, pipe or device
			*into = append(*into, matchOf(p, info))
		}
	}
	if len(links) == 0 {
		return files, dirs
	}
	inodes := map[uint64]bool{}
	for _, f := range files {
		inodes[f.inode] = true
	}
	for _, l := range links {
		if l.inode == 0 || !inodes[l.inode] {
			files, inodes[l.inode] = append(files, l), true
		}
	}
	return files, dirs
}
