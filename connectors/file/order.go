package file

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/textform"
)

// A pattern can match a log and its rotated files. The newer file must win ties, although names suggest the opposite.
// So rotated files that are found with their log get lower numbers, and later ones are read by the log's own split.

// putRotatedFirst reorders split IDs so that files such as app.log.2 and app.log.1 precede app.log, oldest first.
// They only swap places with each other.
func (s *source) putRotatedFirst(ids []string) {
	places := make(map[string]int, len(ids))
	for i, id := range ids {
		places[s.names.pathOf(id)] = i
	}
	logs := map[string]string{} // by rotated file
	for path := range places {
		for end := len(path) - len(filepath.Base(path)) + 1; end < len(path); end++ {
			if !strings.ContainsRune(".-_", rune(path[end])) {
				continue
			}
			if _, listed := places[path[:end]]; listed && isRotation(path[:end], path) {
				logs[path] = path[:end]
				break
			}
		}
	}
	byName := slices.Clone(ids)
	folders := s.folders()
	done := map[string]bool{}
	for _, log := range logs {
		if done[log] || logs[log] != "" {
			continue
		}
		done[log] = true
		var byAge []int
		for _, f := range folders(log).rotations(log, rotationOf) {
			if logs[f.path] == log {
				byAge = append(byAge, places[f.path])
			}
		}
		byAge = append(byAge, places[log])
		for i, place := range slices.Sorted(slices.Values(byAge)) {
			ids[place] = byName[byAge[i]]
		}
	}
}

// rotatedSplit is a split whose file has moved to another path.
type rotatedSplit struct {
	split, path string
	mtime       int64 // of its identity
}

// successors returns the matches that were rotated after the split's file. Their names must have the same form as its
// name, since app2.log may be another log than app.log.
func (s *source) successors(r rotatedSplit, matches []match, files *folder) []string {
	if !isRotation(r.split, r.path) {
		return nil
	}
	return slices.DeleteFunc(files.between(r.split, r.path, r.mtime), func(path string) bool {
		i, matched := findMatch(matches, path)
		return !matched || nameForm(path) != nameForm(r.path) || s.isCopy(matches[i], matches)
	})
}

// nameForm returns a path without its digits and the extension of its compression.
func nameForm(path string) string {
	return strings.Map(func(c rune) rune {
		if '0' <= c && c <= '9' {
			return -1
		}
		return c
	}, textform.TrimCompressedExt(path))
}

// isAmong reports whether the file at path is one of those that a split has read.
func (f *folder) isAmong(split, path string, read []identity) bool {
	return slices.ContainsFunc(read, func(id identity) bool {
		found, ok := f.moved(split, id, false)
		return ok && found == path
	})
}
