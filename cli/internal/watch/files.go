// Package watch supports run --watch: Files notices a saved change, and Clear removes what the
// previous version of a pipeline has left in a temporary log.
package watch

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/wait"
)

const (
	pollEvery = 100 * time.Millisecond
	// maxInputs bounds the files that a poll looks at for each source.
	maxInputs = 1000
)

// Files notices changes to regular files.
//
// It polls their paths. The system's notifications follow a file rather than its name, so they
// lose track when an editor saves by renaming or a symbolic link is swapped, and they do not cross
// network and container mounts.
type Files struct {
	paths func() []string
	seen  snapshot
}

// File watches one file from now on.
func File(path string) *Files {
	return newFiles(func() []string { return []string{path} })
}

// Inputs watches the files that g's sources read, including new matches of a pattern, from now on.
func Inputs(g *dsl.Graph) *Files {
	return newFiles(func() (paths []string) {
		for _, n := range g.Nodes {
			if n.Kind == dsl.Source && n.Verb == "file" {
				matches, _ := filepath.Glob(n.Config.Get("path").Text) // the source reports a bad pattern
				paths = append(paths, matches[max(0, len(matches)-maxInputs):]...)
			}
		}
		return paths
	})
}

func newFiles(paths func() []string) *Files { return &Files{paths, stat(paths())} }

// Wait returns true once the files have changed and then stayed the same for one poll, so that a
// save in several steps counts once. It returns false when ctx ends.
func (f *Files) Wait(ctx context.Context) bool {
	for last := f.seen; wait.For(ctx, pollEvery) == nil; {
		now := stat(f.paths())
		if now.equal(last) && !now.equal(f.seen) {
			f.seen = now
			return true
		}
		last = now
	}
	return false
}

// snapshot describes the files that exist, by path.
type snapshot map[string]os.FileInfo

func stat(paths []string) snapshot {
	s := snapshot{}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			s[path] = info
		}
	}
	return s
}

func (s snapshot) equal(other snapshot) bool {
	return maps.EqualFunc(s, other, func(a, b os.FileInfo) bool {
		return a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()) && os.SameFile(a, b)
	})
}
