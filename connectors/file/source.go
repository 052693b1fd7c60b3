package file

import (
	"cmp"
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
	"sync/atomic"
	"time"

	"golang.org/x/text/encoding"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/operators/columnar"
)

type sourceOptions struct {
	name     string
	path     string // as configured
	follow   bool
	maxLine  int
	encoding encoding.Encoding // for text without a byte order mark; nil: UTF-8
	decoder  func() (codec.Decoder, error)
}

// source reads the files that match a path or pattern.
//
// A split is named by a path and reads everything written to it: the rest of its current file,
// wherever log rotation has moved it, then newer rotated files, then the file now at the path. A
// pattern can match one file under successive names, such as app.log and app.log.1, so splits share
// what they have read (see holders).
type source struct {
	sourceOptions
	env     connectors.Env
	target  string // path, absolute
	pattern bool
	logger  *slog.Logger
	record  []string // the metadata columns to produce

	splits atomic.Int64 // the number that Splits listed last

	// choosing makes checking that a file is unclaimed and claiming it atomic.
	choosing sync.Mutex

	mu        sync.Mutex
	committed map[string]position // guarded by mu; by split
	claims    map[string]claim    // guarded by mu; by open split
	pipes     map[string]*pipe    // guarded by mu; by path

	names      names
	probeCache probeCache
}

// claim records the files that an open reader owns.
type claim struct {
	by   *reader
	file identity // covers everything read so far
	past []identity
	idle time.Time // since when the path has been missing with nothing left to read, or zero
}

func newSource(o sourceOptions, env connectors.Env) (*source, error) {
	target, err := lake.Absolute(env.Dir, o.path)
	if err != nil {
		return nil, err
	}
	logger := cmp.Or(env.Logger, slog.New(slog.DiscardHandler))
	_, err = os.Stat(target)
	return &source{
		sourceOptions: o, env: env, target: target, logger: logger, record: env.Record(), pattern: err != nil && strings.ContainsAny(target, "*?["),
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

// Splits implements connectors.Source. It returns one split per file, named by its path (see
// names). If a pattern matches nothing to read, it returns a placeholder split named by the
// pattern.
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
	s.splits.Store(int64(len(paths)))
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

// mayWait returns an error unless a missing file is plausible: the source has read one before, or
// it follows a path in an existing directory and may have started before the writer.
func (s *source) mayWait() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.committed) > 0 {
		return nil
	}
	if _, err := os.Stat(filepath.Dir(s.target)); s.follow && err == nil {
		return nil
	}
	if strings.Contains(s.path, "**") {
		return fmt.Errorf("no file matches %s: ** crosses folders only for Parquet and Avro, so write */ for each level of folders; "+
			"a folder such as day=1 is no column of text either, but `record: {path: path}` gives the path", s.target)
	}
	return fmt.Errorf("no file matches %s: check the path (a relative one starts from the directory in which the command runs)", s.target)
}

// matches returns the regular files that match the pattern, without duplicate links.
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

// unread returns a pattern's splits: the matches that no other split owns under another name, and
// the splits that no longer match but have more to read.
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
	lake.SortByName(paths, func(path string) string { return path })
	return paths
}

// goneAfter is how long a deleted file's split stays open, waiting for a replacement.
const goneAfter = 10 * time.Second

// hasMore reports whether a split's file was renamed before its end was read.
func (s *source) hasMore(split string, at position, files *folder) bool {
	path, ok := files.find(split, at.file)
	return ok && files.hasMore(path, at)
}

// progress returns copies of the committed positions and the current claims.
func (s *source) progress() (map[string]position, map[string]claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.committed), maps.Clone(s.claims)
}

// folders returns a folderOf that lists each directory only once.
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

// holders maps each matching path to the split that reads or has read the file.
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
	r := &reader{source: s, path: path, parts: lake.NewParts(s.record, path), history: earlier, before: slices.Clone(pos)}
	r.pos = columnar.Positions{Source: s.name, Split: path, Partition: split.Partition}
	r.shrink = shrinkFor(s.splits.Load())
	r.maxRows = s.env.BatchRows(batchRows>>r.shrink, int(s.splits.Load()))
	if err := r.start(at); err != nil {
		return nil, errors.Join(explain(path, err), r.Close())
	}
	return r, nil
}

// explain adds the file name and advice to err.
func explain(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("file %s: %w: the current user may not read it; grant read access (chmod, or add the user to the file's group)", path, err)
	case isMissing(err):
		return fmt.Errorf("file %s no longer exists: restore it, or start the pipeline under another name", path)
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

// hasOwnSplit reports whether path itself matches the pattern.
func (s *source) hasOwnSplit(path string) bool {
	ok, _ := filepath.Match(filepath.Clean(s.target), path) // Glob returns clean paths
	return s.pattern && ok
}

// stillFound returns the files in past that match the pattern under a name other than the split's.
func (s *source) stillFound(files *folder, split string, past []identity) []identity {
	if !s.pattern {
		return nil
	}
	return slices.DeleteFunc(past, func(id identity) bool {
		path, ok := files.moved(split, id, false)
		return !ok || !s.hasOwnSplit(path)
	})
}

// openedPipe returns the pipe at path, opening it on first use.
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
