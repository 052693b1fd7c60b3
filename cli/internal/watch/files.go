// Package watch supports run --watch: Files notices a saved change, and Clear removes what the
// previous version of a pipeline has left in a temporary log.
package watch

import (
	"context"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/internal/wait"
)

const (
	pollEvery = 100 * time.Millisecond
	// maxSettlePolls keeps a file that never rests from holding up all others.
	maxSettlePolls = 50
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

	mu   sync.Mutex
	seen snapshot
}

// Paths watches the files that paths returns at each poll, from now on.
func Paths(paths func() []string) *Files { return &Files{paths: paths, seen: stat(paths())} }

// Inputs watches the files that g's sources read, including new matches of a pattern, from now on.
func Inputs(g *dsl.Graph) *Files {
	return Paths(func() (paths []string) {
		for _, n := range g.Nodes {
			if n.Kind == dsl.Source && n.Verb == "file" {
				matches := glob.Paths(n.Config.Get("path").Text) // the source reports a bad pattern
				paths = append(paths, matches[max(0, len(matches)-maxInputs):]...)
			}
		}
		return paths
	})
}

// Wait returns true once the files have changed and then stayed the same for one poll, so that a
// save in several steps counts once. It returns false when ctx ends.
func (f *Files) Wait(ctx context.Context) bool {
	for last := f.seen; wait.For(ctx, pollEvery) == nil; {
		var changed bool
		if last, changed = f.poll(last); changed {
			return true
		}
	}
	return false
}

// poll returns the files as they are now, and whether they have changed before the last poll and not since.
func (f *Files) poll(last snapshot) (now snapshot, changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now = stat(f.paths())
	if changed = now.equal(last) && !now.equal(f.seen); changed {
		f.seen = now
	}
	return now, changed
}

// Added takes a file that has just become one of the paths as it is now, so that its arrival is no change. It may be called
// during Wait.
func (f *Files) Added(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if info, exists := stat([]string{path})[path]; exists && f.seen[path] == nil {
		f.seen[path] = info
	}
}

// Settle waits until the files have stayed the same for one poll, or have kept changing for maxSettlePolls. It
// returns false when ctx ends.
func (f *Files) Settle(ctx context.Context) bool {
	for range maxSettlePolls {
		if wait.For(ctx, pollEvery) != nil {
			break
		}
		last := f.seen
		if f.seen = stat(f.paths()); f.seen.equal(last) {
			break
		}
	}
	return ctx.Err() == nil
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
