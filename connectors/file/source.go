package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/text/encoding"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

type sourceOptions struct {
	name     string
	path     string // as the pipeline says it
	follow   bool
	maxLine  int
	encoding encoding.Encoding // of text without a mark; nil: UTF-8
	decoder  func() (codec.Decoder, error)
}

// source reads the files that a path or a pattern names.
//
// A split is named by a path, and reads what is written under it: first the rest of the
// file that its position is in, wherever log rotation has put that; then the files that
// came after; then the one that has the name now. A pattern may find the same file under
// several names, such as app.log and later app.log.1, so the splits share what each has
// read (see isRead).
type source struct {
	sourceOptions
	target  string // path, absolute
	pattern bool
	logger  *slog.Logger
	record  []string // what is read of a row beside its text

	// choosing is held by who looks whether a file is taken, and takes it.
	choosing sync.Mutex

	mu        sync.Mutex
	committed map[string]position // guarded by mu; by split
	claims    map[string]claim    // guarded by mu; of splits that are read now
	pipes     map[string]*pipe    // guarded by mu; by path

	names      names
	probeCache probeCache
}

// claim is what an open reader has of its split.
type claim struct {
	by   *reader
	file identity // by all that was read of it
	past []identity
	idle time.Time // since when the path has no file and the reader nothing to read; zero: not so
}

func newSource(o sourceOptions, env connectors.Env) (*source, error) {
	target, err := absolute(env.Dir, o.path)
	if err != nil {
		return nil, err
	}
	logger := env.Logger
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	_, err = os.Stat(target)
	return &source{
		sourceOptions: o, target: target, logger: logger, record: env.Record, pattern: err != nil && strings.ContainsAny(target, "*?["),
		committed: map[string]position{}, claims: map[string]claim{}, pipes: map[string]*pipe{},
	}, nil
}

// Resume implements connectors.Resumer.
func (s *source) Resume(committed map[string][]byte) {
	positions := map[string]position{}
	for split, b := range committed {
		if _, at, err := parseCommitted(b); err == nil { // Open reports the others
			positions[split] = at
		}
	}
	positions = s.byPath(positions)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed = positions
}

// Splits implements connectors.Source: a split per file, named by its path (see
// names). While a pattern finds nothing that is to be read, there is a split of no file,
// named by the pattern.
func (s *source) Splits(context.Context) ([]connectors.Split, error) {
	paths := []string{s.target}
	if s.pattern {
		matches, err := s.matches()
		if err != nil {
			return nil, err
		}
		if paths = s.unread(matches); len(paths) == 0 {
			paths = []string{s.target}
			if err := s.mayWait(); err != nil {
				return nil, err
			}
		}
	} else if err := s.present(); err != nil {
		return nil, err
	}
	splits := make([]connectors.Split, len(paths))
	for i, p := range paths {
		splits[i] = connectors.Split{ID: s.names.idOf(p), Partition: int32(i)}
	}
	return splits, nil
}

// present checks that the one file of the source exists, or may be missing.
func (s *source) present() error {
	_, err := os.Stat(s.target)
	if isMissing(err) {
		return s.mayWait()
	}
	return err
}

// mayWait checks that it is no mistake of the user's if there is no file: one was read
// before, or whoever follows a file has begun before its writer, in a folder that exists.
func (s *source) mayWait() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.committed) > 0 {
		return nil
	}
	if _, err := os.Stat(filepath.Dir(s.target)); s.follow && err == nil {
		return nil
	}
	return fmt.Errorf("no file matches %s: check the path (a relative one starts from the directory in which the command runs)", s.target)
}

// matches is the regular files that the pattern finds, each under one name.
func (s *source) matches() ([]sibling, error) {
	paths, err := filepath.Glob(s.target)
	if err != nil {
		return nil, fmt.Errorf("path %q is not a valid pattern: %w", s.path, err)
	}
	slices.Sort(paths)
	var files, links []sibling
	inodes := map[uint64]bool{}
	for _, p := range paths {
		info, err := os.Stat(p)
		if err != nil || !info.Mode().IsRegular() {
			continue // deleted meanwhile, or a folder, pipe or device
		}
		if link, err := os.Lstat(p); err == nil && link.Mode()&fs.ModeSymlink != 0 {
			links = append(links, sibling{p, info})
			continue
		}
		files = append(files, sibling{p, info})
		inodes[inodeOf(info)] = true
	}
	for _, l := range links {
		if inode := inodeOf(l.info); inode == 0 || !inodes[inode] {
			files, inodes[inode] = append(files, l), true
		}
	}
	return files, nil
}

// unread is the splits of a pattern: the files that no other split reads or has read
// under another name, and the splits whose files the pattern no longer finds, but which
// have more to read.
func (s *source) unread(matches []sibling) []string {
	holders := s.holdersOf(matches)
	var paths []string
	found := map[string]bool{}
	for _, m := range matches {
		if holder, held := holders[m.path]; !held || holder == m.path {
			paths, found[m.path] = append(paths, m.path), true
		}
	}
	committed, claims := s.progress()
	for split, c := range claims {
		if !found[split] && split != s.target && (c.idle.IsZero() || time.Since(c.idle) < goneAfter) {
			paths, found[split] = append(paths, split), true
		}
	}
	folders := s.folders()
	for split, at := range committed {
		if _, open := claims[split]; !open && !found[split] && !at.old && s.hasMore(split, at, folders(split)) {
			paths = append(paths, split)
		}
	}
	slices.Sort(paths)
	return paths
}

// goneAfter is how long a file that was deleted stays open, in case that another comes.
const goneAfter = 10 * time.Second

// hasMore says that a split's file was renamed before its end was read.
func (s *source) hasMore(split string, at position, files *folder) bool {
	path, ok := files.find(split, at.file)
	return ok && files.hasMore(path, at)
}

// progress is what the splits have read and what they have open now.
func (s *source) progress() (map[string]position, map[string]claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.committed), maps.Clone(s.claims)
}

// folders gives each path its folder, and lists no folder twice.
func (s *source) folders() func(path string) *folder {
	known := map[string]*folder{}
	return func(path string) *folder {
		dir := filepath.Dir(path)
		if known[dir] == nil {
			known[dir] = s.folderOf(path)
		}
		return known[dir]
	}
}

// holders says which split reads or has read each file that the pattern finds, by the
// file's path.
func (s *source) holders() (map[string]string, error) {
	if !s.pattern {
		return nil, nil
	}
	matches, err := s.matches()
	return s.holdersOf(matches), err
}

func (s *source) holdersOf(matches []sibling) map[string]string {
	at, claims := s.progress()
	for split, c := range claims {
		at[split] = position{file: c.file, past: c.past}
	}
	here := map[string]fs.FileInfo{}
	for _, m := range matches {
		here[m.path] = m.info
	}
	holders := map[string]string{}
	hold := func(path, split string, ok bool) {
		if _, held := holders[path]; ok && !held {
			holders[path] = split
		}
	}
	folders := s.folders()
	for _, split := range slices.Sorted(maps.Keys(at)) {
		at, files := at[split], folders(split)
		if info := here[split]; info != nil && (at.old || at.file.isUntouched(info)) {
			hold(split, split, true)
		} else if at.file != (identity{}) {
			path, ok := files.find(split, at.file)
			hold(path, split, ok)
		}
		for _, id := range at.past {
			path, ok := files.moved(split, id, false)
			hold(path, split, ok)
		}
	}
	return holders
}

// Open implements connectors.Source.
func (s *source) Open(_ context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	earlier, at, err := parseCommitted(pos)
	if err != nil {
		return nil, fmt.Errorf("file %s: %w", split.ID, err)
	}
	path := s.names.pathOf(split.ID)
	r := &reader{source: s, path: path, parts: newParts(s.record, path), history: earlier}
	r.pos = columnar.Positions{Source: s.name, Split: path, Partition: split.Partition}
	if err := r.start(at); err != nil {
		return nil, errors.Join(explain(path, err), r.Close())
	}
	return r, nil
}

// explain names the file of an error and what can be done about it.
func explain(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("file %s: %w: the user who runs this may not read it; give that right (chmod, or add the user to the file's group)", path, err)
	case isMissing(err):
		return fmt.Errorf("file %s is not there any more: put it back, or start the pipeline under another name", path)
	}
	return fmt.Errorf("file %s: %w", path, err)
}

// claim notes which file a reader has open.
func (s *source) claim(r *reader, file identity, past []identity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, open := s.claims[r.path]
	if open && c.by != r {
		return // r only looks ahead, see connectors.SourcePlan.Rereads
	}
	s.claims[r.path] = claim{r, file, past, c.idle}
}

// release forgets the claim of a reader that is closed.
func (s *source) release(r *reader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.claims[r.path].by == r {
		delete(s.claims, r.path)
	}
}

// setIdle notes whether a reader waits for a file that was deleted.
func (s *source) setIdle(split string, idle bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, open := s.claims[split]
	switch {
	case !open || idle != c.idle.IsZero():
		return
	case idle:
		c.idle = time.Now()
	default:
		c.idle = time.Time{}
	}
	s.claims[split] = c
}

// hasOwnSplit says that a file beside the one of a split is found by the pattern itself.
func (s *source) hasOwnSplit(path string) bool {
	ok, _ := filepath.Match(filepath.Clean(s.target), path) // Glob returns clean paths
	return s.pattern && ok
}

// stillFound is the files of past that the pattern finds, now under other names than the
// split's.
func (s *source) stillFound(files *folder, split string, past []identity) []identity {
	if !s.pattern {
		return nil
	}
	return slices.DeleteFunc(past, func(id identity) bool {
		path, ok := files.moved(split, id, false)
		return !ok || !s.hasOwnSplit(path)
	})
}

// openedPipe is the pipe at path, opened by the first of its readers.
func (s *source) openedPipe(path string) *pipe {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pipes[path] == nil {
		s.pipes[path] = openPipe(path)
	}
	return s.pipes[path]
}

// Close implements connectors.Source.
func (s *source) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, p := range s.pipes {
		errs = append(errs, p.end())
	}
	clear(s.pipes)
	return errors.Join(errs...)
}

// absolute is the path that a pipeline means: relative to dir, and with the home of the
// user for the ~ that a shell would replace.
func absolute(dir, path string) (string, error) {
	if rest, ok := strings.CutPrefix(path, "~"); ok {
		if _, err := os.Lstat(filepath.Join(dir, "~")); err == nil && (rest == "" || os.IsPathSeparator(rest[0])) {
			return filepath.Join(dir, path), nil // somebody has a folder of that name
		}
		if rest != "" && !os.IsPathSeparator(rest[0]) {
			return filepath.Join(dir, path), nil
		}
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("path %s: ~ is the user's home directory, which is not known (%w): write it out", path, err)
		}
		return filepath.Join(home, rest), nil
	}
	if dir == "" || filepath.IsAbs(path) {
		return path, nil
	}
	return filepath.Join(dir, path), nil
}
