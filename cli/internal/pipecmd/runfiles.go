package pipecmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/cli/internal/watch"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// version is a pipeline file as it was read at one moment.
type version struct {
	path     string
	absolute string // "" for a stream
	text     []byte
	name     string     // of the pipeline; for an invalid file a guess, or ""
	graph    *dsl.Graph // nil if the file is invalid
	allowed  allowance
	policy   *engine.StatePolicy // allowed, and the flags of run
	err      error               // why it cannot run
}

// files names what a version consists of, for messages.
func (v *version) files() string {
	if len(v.graph.Used) > 0 {
		return v.path + " or a file that it uses"
	}
	return v.path
}

// repeats reports whether v is the pipeline that was is. If either uses other files only their expansions count, so that
// an edit of a library replaces only the pipelines that it changes. Otherwise so does any edit, and any save with restartAll.
func (v *version) repeats(was *version, which restart) bool {
	switch {
	case v.err != nil || v.path != was.path:
		return false
	case len(v.graph.Used)+len(was.graph.Used) > 0:
		return v.graph.SameExpansion(was.graph)
	}
	return bytes.Equal(v.text, was.text) && which != restartAll
}

// fileSet is the argument of run: one pipeline file, or those of a folder.
type fileSet struct {
	term   *term.Terminal
	path   string
	data   string // the data directory, which may lie in the folder
	folder bool
	stream bool         // standard input or a pipe, which can be read only once
	saves  *watch.Files // nil without --watch
	used   sync.Map     // the paths that any version has named in a $use
}

func newFileSet(t *term.Terminal, path, data string) *fileSet {
	info, err := os.Stat(path)
	exists := path != "-" && err == nil
	folder := exists && info.IsDir()
	return &fileSet{term: t, path: path, data: data, folder: folder, stream: !folder && !(exists && info.Mode().IsRegular())}
}

// readFirst returns the files that a run starts with, or an error if it has no reason to open the log.
func (s *fileSet) readFirst(ctx context.Context, f *runFlags) ([]*version, error) {
	if f.watch && s.stream {
		return nil, term.Usagef("--watch cannot watch %s: give the path of an existing pipeline file or folder", s.path)
	}
	if f.watch {
		s.saves = watch.Paths(s.watched)
	}
	for {
		all, err := s.read(nil)
		switch {
		case err != nil:
			return nil, err
		case len(all) == 0 && !f.keepOpen:
			return nil, errNoPipelines(s.path)
		case s.folder || all[0].err == nil:
			return all, f.state.checkNames(s.folder, all)
		case !f.watch:
			return nil, all[0].err
		}
		s.term.PrintError("rejected", all[0].err)
		s.term.Notify("waiting", "waiting for a change to "+s.path)
		if !s.saves.Wait(ctx) {
			return nil, term.Usagef("%s has errors, so nothing was started", s.path)
		}
	}
}

// watched returns the files whose change can change what read returns.
func (s *fileSet) watched() (paths []string) {
	files := []string{s.path}
	if s.folder {
		files, _ = yamlFiles(s.path, s.data) // read reports the error
	}
	for _, path := range files {
		paths = append(paths, path, path+allowSuffix)
	}
	for path := range s.used.Range {
		paths = append(paths, path.(string))
	}
	return paths
}

// readUsed reads a file that a pipeline uses, and watches it from now on, even if it is missing.
func (s *fileSet) readUsed(path string) ([]byte, error) {
	if _, known := s.used.LoadOrStore(path, true); !known && s.saves != nil {
		s.saves.Added(path)
	}
	return dsl.ReadFile(path)
}

// read reads the files. running has the paths in use.
func (s *fileSet) read(running []string) (all []*version, err error) {
	if !s.folder {
		v := s.readFile(s.path)
		if _, err := os.Stat(s.path); len(running) > 0 && errors.Is(err, os.ErrNotExist) {
			v.err = fmt.Errorf("%s no longer exists: save it again under that name", s.path)
		}
		return []*version{v}, nil
	}
	paths, err := yamlFiles(s.path, s.data)
	for _, path := range pipelinesAmong(paths, running) {
		all = append(all, s.readFile(path))
	}
	for _, path := range running {
		if target, dangles := danglingLink(path); dangles {
			all = append(all, &version{path: path, err: fmt.Errorf("%s is a link to %s, which does not exist: restore that, or remove the link to stop the pipeline", path, target)})
		}
	}
	return all, err
}

// danglingLink returns the target of a link that leads nowhere. In a ConfigMap such a link is about to be removed.
func danglingLink(path string) (target string, dangles bool) {
	target, err := os.Readlink(path)
	if err != nil || strings.HasPrefix(target, mountData) {
		return "", false
	}
	_, err = os.Stat(path)
	return target, err != nil
}

// nameLine finds the name in a file that does not parse.
var nameLine = regexp.MustCompile(`(?m)^["']?pipeline["']?[ \t]*:[ \t]*["']?([a-z0-9][a-z0-9_-]{0,99})["']?[ \t]*(?:#.*)?\r?$`)

func (s *fileSet) readFile(path string) *version {
	v := &version{path: path}
	if !s.stream {
		v.absolute, _ = filepath.Abs(path) // the pipeline's status does without
	}
	if v.text, v.graph, v.err = pipefile.Read(s.term, path, s.readUsed); v.err == nil {
		v.name = v.graph.Name
		v.allowed, v.err = readAllowed(path, v.graph)
	} else if m := nameLine.FindSubmatch(v.text); m != nil {
		v.name = string(m[1])
	}
	return v
}

// refuseRivals sets the error of each file that wants a name or a port which another has. What runs keeps its
// claims. Among the others, a file that is named after its pipeline comes first, and then the shortest path, since
// copies get longer names.
func refuseRivals(all []*version, running []*version) {
	rank := func(v *version) int {
		switch {
		case slices.ContainsFunc(running, func(r *version) bool { return r.path == v.path && r.name == v.name }):
			return 0
		case v.err != nil:
			return 3
		case strings.TrimSuffix(filepath.Base(v.path), filepath.Ext(v.path)) == v.name:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(all, func(a, b *version) int { return cmp.Or(rank(a)-rank(b), len(a.path)-len(b.path)) })
	names, ports := map[string]*version{}, map[address]*version{}
	for _, r := range running { // unless its file is gone, or valid and without the port
		i := slices.IndexFunc(all, func(v *version) bool { return v.path == r.path || v.name == r.name })
		for _, at := range listens(r.graph) {
			if i >= 0 && (all[i].err != nil || slices.Contains(listens(all[i].graph), at)) {
				ports[at] = r
			}
		}
		if i >= 0 && all[i].path == r.path && all[i].err != nil {
			names[r.name] = all[i]
		}
	}
	for _, v := range all {
		if first := cmp.Or(names[v.name], v); first != v && v.err == nil {
			v.err = term.Usagef("%s also defines the pipeline %s: give each file its own name in `pipeline:`, or remove one", first.path, v.name)
		}
		if v.err == nil {
			names[v.name], v.err = v, claimPorts(v, ports)
		}
	}
}

// claimPorts adds the addresses of v to taken, unless another pipeline has one of them.
func claimPorts(v *version, taken map[address]*version) error {
	own := listens(v.graph)
	for at, holder := range taken {
		if holder.name != v.name && holder.path != v.path && slices.ContainsFunc(own, at.overlaps) {
			return term.Usagef("pipeline %s in %s already takes requests on port %s: give each http_server source its own address in `listen`", holder.name, holder.path, at.port)
		}
	}
	for _, at := range own {
		taken[at] = v
	}
	return nil
}

// address is where an http_server source listens. An empty host stands for all.
type address struct{ host, port string }

func (a address) overlaps(b address) bool {
	return a.port == b.port && (a.host == b.host || a.host == "" || b.host == "")
}

// listens returns the fixed addresses of a pipeline's sources.
func listens(g *dsl.Graph) (all []address) {
	aliases := map[string]string{"0.0.0.0": "", "::": "", "localhost": "127.0.0.1"}
	for _, n := range g.Nodes {
		if n.Kind != dsl.Source || n.Verb != "http_server" {
			continue
		}
		host, port, err := net.SplitHostPort(n.Config.Get("listen").Text)
		if alias, ok := aliases[host]; ok {
			host = alias
		}
		if err == nil && port != "0" {
			all = append(all, address{host, port})
		}
	}
	return all
}
