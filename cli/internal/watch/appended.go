package watch

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/millrace/millrace/dsl"
)

// Appended remembers what the file sinks of a process have added to their files, so that a version which starts from
// scratch can replace those results. The zero value is ready, and it is safe for concurrent use.
type Appended struct {
	mu    sync.Mutex
	files map[string]addition // guarded by mu; by path
}

// addition is the end of a file from an offset on.
type addition struct {
	pipeline string
	from     int64
	left     fs.FileInfo // the file as the pipeline has left it
}

// isIntact reports whether nobody has touched the file since the pipeline.
func (a addition) isIntact(now fs.FileInfo) bool {
	return a.left != nil && os.SameFile(a.left, now) && a.left.Size() == now.Size() && a.left.ModTime().Equal(now.ModTime())
}

// Track precedes an execution of g. The caller must call ended once its sinks are closed.
func (a *Appended) Track(g *dsl.Graph) (ended func()) {
	before := map[string]fs.FileInfo{}
	for _, path := range outputs(g) {
		before[path], _ = os.Stat(path) // nil for a new file
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.files == nil {
			a.files = map[string]addition{}
		}
		for path, was := range before {
			now, err := os.Stat(path)
			switch earlier := a.files[path]; {
			case err != nil || was != nil && !os.SameFile(was, now):
				delete(a.files, path)
			case was == nil:
				a.files[path] = addition{g.Name, 0, now}
			case earlier.pipeline == g.Name && earlier.isIntact(was):
				a.files[path] = addition{g.Name, earlier.from, now}
			default:
				a.files[path] = addition{g.Name, was.Size(), now}
			}
		}
	}
}

// Remove takes the results of earlier versions out of the files that next writes. It leaves a file that anyone else has
// changed since.
func (a *Appended) Remove(next *dsl.Graph) (err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, path := range outputs(next) {
		added := a.files[path]
		if now, missing := os.Stat(path); missing == nil && added.pipeline == next.Name && added.isIntact(now) && added.from < now.Size() {
			err = errors.Join(err, os.Truncate(path, added.from))
		}
	}
	return err
}

func outputs(g *dsl.Graph) (paths []string) {
	for _, n := range g.Nodes {
		if n.Kind == dsl.Sink && n.Verb == "file" {
			paths = append(paths, expandHome(n.Sink.Target))
		}
	}
	return paths
}

// expandHome resolves ~/ as the sink does.
func expandHome(path string) string {
	rest, ok := strings.CutPrefix(filepath.ToSlash(path), "~/")
	if home, err := os.UserHomeDir(); ok && err == nil {
		return filepath.Join(home, rest)
	}
	return path
}
