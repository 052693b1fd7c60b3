package file

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// names maps file paths to split IDs.
//
// A split's ID is the path under which its file was first read. It never changes, because the
// engine stores the position under it. If the file moves or its path is spelled differently, names
// links the two. The rest of this package refers to a split by its current path.
type names struct {
	mu    sync.Mutex
	ids   map[string]string // guarded by mu; by path, including new files
	paths map[string]string // guarded by mu; by ID, only if the path differs
}

func (n *names) idOf(path string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return cmp.Or(n.ids[path], path)
}

func (n *names) pathOf(id string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return cmp.Or(n.paths[id], id)
}

func (n *names) has(path string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, ok := n.ids[path]
	return ok
}

func (n *names) set(path, id string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ids == nil {
		n.ids, n.paths = map[string]string{}, map[string]string{}
	}
	n.ids[path] = id
	if path != id {
		n.paths[id] = path
	}
}

// keep forgets the paths that neither exist nor have a position.
func (n *names) keep(paths []string, committed positions) {
	n.mu.Lock()
	defer n.mu.Unlock()
	sorted := slices.Sorted(slices.Values(paths))
	for path, id := range n.ids {
		_, exists := slices.BinarySearch(sorted, path)
		if _, known := committed[path]; !exists && !known {
			delete(n.ids, path)
			delete(n.paths, id)
		}
	}
}

// byPath re-keys committed positions by current path, omitting files the source no longer matches.
func (s *source) byPath(committed map[string][]byte) positions {
	here, elsewhere := make(positions, len(committed)), map[string]position{}
	for id, b := range committed {
		_, at, err := parseCommitted(b)
		if err != nil {
			continue // the summary; Open reports any other
		}
		if path := s.names.pathOf(id); path != id || path == s.target || s.hasOwnSplit(path) {
			here[path] = b
		} else if at.file != (identity{}) {
			elsewhere[id] = at
		}
	}
	if len(elsewhere) == 0 {
		return here
	}
	var before *splitIndex
	paths := s.paths()
	s.names.keep(paths, here)
	for _, path := range paths {
		if _, known := here[path]; known || s.names.has(path) {
			continue // a split never changes its ID while the pipeline runs
		}
		if before == nil {
			before = indexSplits(elsewhere)
		}
		id, ok := s.readAs(path, before)
		if !ok {
			s.names.set(path, path)
			continue
		}
		s.names.set(path, id)
		here[path] = committed[id]
		delete(elsewhere, id)
	}
	return here
}

// paths returns the files that the source's path or pattern finds now.
func (s *source) paths() []string {
	if !s.pattern {
		return []string{s.target}
	}
	matches, _ := s.matches()
	paths := make([]string, len(matches))
	for i, m := range matches {
		paths[i] = m.path
	}
	return paths
}

// splitIndex indexes splits by file identity, to avoid comparing every file with every split.
type splitIndex struct {
	splits map[string]position
	paths  map[string][]string // absolute
	heads  map[uint64][]string
	inodes map[uint64][]string // short identities only
	mtimes map[int64][]string  // short identities only
}

func indexSplits(splits map[string]position) *splitIndex {
	c := &splitIndex{splits, map[string][]string{}, map[uint64][]string{}, map[uint64][]string{}, map[int64][]string{}}
	for id, at := range splits {
		if path, err := filepath.Abs(id); err == nil {
			c.paths[path] = append(c.paths[path], id)
		}
		switch {
		case at.byName || at.file.read == 0:
		case at.file.short():
			c.inodes[at.file.inode] = append(c.inodes[at.file.inode], id)
			c.mtimes[at.file.mtime] = append(c.mtimes[at.file.mtime], id)
		default:
			c.heads[at.file.head] = append(c.heads[at.file.head], id)
		}
	}
	return c
}

// longest returns the unmatched split among ids that passes test and has read the most.
func (c *splitIndex) longest(ids []string, test func(id string, file identity) bool) (best string, ok bool) {
	for _, id := range ids {
		at, left := c.splits[id]
		if !left || ok && at.file.read <= c.splits[best].file.read || !test(id, at.file) {
			continue
		}
		best, ok = id, true
	}
	return best, ok
}

// readAs finds the split that read the file at path under another path.
func (s *source) readAs(path string, before *splitIndex) (string, bool) {
	if full, err := filepath.Abs(path); err == nil {
		if id, ok := before.longest(before.paths[full], func(string, identity) bool { return true }); ok {
			return id, true
		}
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return "", false // opening a pipe would disturb its writer
	}
	in, err := openInput(path)
	if err != nil {
		return "", false
	}
	defer in.Close()
	same := func(_ string, file identity) bool { return file.matches(in) }
	if head, long := hashOf(in, 0, headBytes); long {
		if id, ok := before.longest(before.heads[head], same); ok {
			if before.splits[id].file.inode != inodeOf(in.info) {
				s.logger.Warn("the file starts with everything already read from another file; resuming after that prefix", "file", path, "read", id)
			}
			return id, true
		}
	}
	// A short prefix can match by chance, so also require the same inode, or the modification time of a
	// file that no longer exists.
	if inode := inodeOf(in.info); inode != 0 {
		if id, ok := before.longest(before.inodes[inode], func(_ string, file identity) bool {
			return !file.isReused(in) && file.matches(in)
		}); ok {
			return id, true
		}
	}
	return before.longest(before.mtimes[in.info.ModTime().UnixMicro()], func(id string, file identity) bool {
		_, err := os.Stat(id)
		return isMissing(err) && file.matches(in)
	})
}
