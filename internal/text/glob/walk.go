package glob

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
)

// Entry is a name in a directory.
type Entry struct {
	fs.DirEntry
	Key  string
	Path string
	// Enters is set for a directory, or a link to one, that Walk lists next.
	Enters bool
}

// Walk visits the entries that may match or lead to a match, by name. dir is the directory of p.Folder. From the
// first ** on it follows no link to a directory, since links can lead in circles.
//
// visit returns fs.SkipDir to pass over an entry. failed gets the error of a directory that cannot be listed.
// Any other error that either returns ends the walk.
func (p *Pattern) Walk(dir string, visit func(Entry) error, failed func(error) error) error {
	return walker{p, visit, failed}.walk(cmp.Or(dir, "."), p.Folder(), 0)
}

type walker struct {
	*Pattern
	visit  func(Entry) error
	failed func(error) error
}

func (w walker) walk(dir, folder string, level int) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return w.failed(err)
	}
	for _, listed := range entries {
		name := listed.Name()
		if level < len(w.levels) && !w.levels[level].MatchString(name) {
			continue
		}
		e := Entry{DirEntry: listed, Key: folder + name, Path: filepath.Join(dir, name)}
		if level < len(w.levels)-1 {
			e.Enters = e.IsDir() || !e.Type().IsRegular() && isDir(e.Path)
		} else {
			e.Enters = e.IsDir() && w.Depth < 0
		}
		err := w.visit(e)
		if err == nil && e.Enters {
			err = w.walk(e.Path, e.Key+"/", level+1)
		}
		if err != nil && err != fs.SkipDir {
			return err
		}
	}
	return nil
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// List returns the paths that match, files or not, and the directories in which a new entry could add a match.
// It passes over directories that it cannot read.
func (p *Pattern) List() (matches, dirs []string) {
	dirs = []string{filepath.Clean(p.Folder())}
	_ = p.Walk(dirs[0], func(e Entry) error { // neither function fails
		if p.Match(e.Key) {
			matches = append(matches, e.Path)
		}
		if e.Enters {
			dirs = append(dirs, e.Path)
		}
		return nil
	}, func(error) error { return nil })
	return matches, dirs
}

// Paths returns path if that exists, and otherwise the paths that match it, files or not. An invalid pattern has none.
func Paths(path string) []string {
	if _, err := os.Lstat(path); err == nil {
		return []string{path}
	}
	p, err := ParsePath(path)
	if err != nil || p.IsLiteral() {
		return nil
	}
	matches, _ := p.List()
	return matches
}

// Covers reports whether a clean path equals pattern or matches its wildcards.
func Covers(pattern, path string) bool {
	p, err := ParsePath(pattern)
	return pattern == path || err == nil && !p.IsLiteral() && p.Match(filepath.ToSlash(path))
}
