package launch

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/vfs"
)

// Worker is the name under which a run joins its pipeline's group.
//
// A process replaces a running one of the same name. So a name that is kept in a directory must not
// follow the directory's copies: it is valid only on the host and at the path where it was generated.
type Worker struct {
	Name string
	file string    // keeps a generated name; "" for any other
	lock io.Closer // keeps other processes from using the file
}

// keptName is the content of a worker's file.
type keptName struct {
	Name string `json:"name"`
	Host string `json:"host"`
	Path string `json:"path"`
}

// ClaimWorker returns the worker that runs g in a data directory: the named one, else one with a generated
// name if the file sets options.workers, else "0". The caller must call Release.
func ClaimWorker(g *dsl.Graph, data, name string, warn func(notice string)) (*Worker, error) {
	if name != "" || g.Options.Workers == 0 {
		return &Worker{Name: cmp.Or(name, "0")}, nil
	}
	w := &Worker{file: StateDir(data, g) + ".worker"} // a pipeline's name has no dot
	err := os.MkdirAll(filepath.Dir(w.file), 0o755)
	if err == nil {
		w.lock, err = vfs.OS().Lock(w.file + ".lock")
	}
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("another worker of %s is using %s; give each worker its own --data", g.Name, data)
	}
	if err == nil {
		err = w.load(data, warn)
	}
	if err != nil {
		w.Release()
		return nil, fmt.Errorf("keep the worker's name: %w; make the directory writable, or set --worker", err)
	}
	return w, nil
}

// load reads the worker's name from its file, or generates one and writes it there.
func (w *Worker) load(data string, warn func(string)) error {
	host, _ := os.Hostname() // without it, the path alone identifies a copy
	path, err := filepath.Abs(w.file)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(w.file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var kept keptName
	_ = json.Unmarshal(text, &kept) // a damaged file only costs the name
	if kept.Name != "" && kept.Host == host && kept.Path == path {
		w.Name = kept.Name
		return nil
	}
	label, _, _ := strings.Cut(host, ".")
	w.Name = fmt.Sprintf("%s-%06x", cmp.Or(label, "worker"), rand.N(1<<24))
	if kept.Name != "" {
		warn(fmt.Sprintf("%s was copied or moved from worker %s, which may still run, so this worker takes the new name %s", data, kept.Name, w.Name))
	}
	text, _ = json.Marshal(keptName{w.Name, host, path})
	return vfs.WriteFile(vfs.OS(), w.file, append(text, '\n'))
}

// Explain replaces the error of a worker whose generated name another process has taken. That process has
// a copy of the directory on a clone of this host.
func (w *Worker) Explain(err error) error {
	if w.file == "" || !errors.Is(err, kerr.FencedInstanceID) {
		return err
	}
	return fmt.Errorf("another process runs worker %s now, from a copy of this worker's --data; delete %s and start this one again", w.Name, w.file)
}

// Release lets another process claim the name.
func (w *Worker) Release() {
	if w.lock != nil {
		_ = w.lock.Close() // the end of the process releases it too
	}
}
