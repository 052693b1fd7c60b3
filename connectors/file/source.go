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
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/operators/columnar"
)

type sourceOptions struct {
	name          string
	path          string // as configured
	follow        bool
	rescans       bool // it reads a file of a table, which is read again after any change
	isJSON        bool
	maxLine       int
	encoding      encoding.Encoding // for text without a byte order mark; nil: UTF-8
	decoder       func() (codec.Decoder, error)
	folderColumns func(path string) *lake.TextFolders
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
	glob    *glob.Pattern // of target, if pattern is set
	logger  *slog.Logger
	record  []string // the metadata columns to produce

	splits    atomic.Int64 // the number that Splits listed last
	hasShared atomic.Bool  // an execution has closed finished files

	// choosing makes checking that a file is unclaimed and claiming it atomic.
	choosing sync.Mutex

	mu        sync.Mutex
	committed positions           // guarded by mu; by split; replaced, never changed
	claims    map[string]claim    // guarded by mu; by open split
	pipes     map[string]*pipe    // guarded by mu; by path
	renamed   map[string]string   // guarded by mu; by split, where its file is if not at its path
	unopened  map[string]uint64   // guarded by mu; by split without a position, the inode that was listed
	returned  map[string]identity // guarded by mu; by split without a position, what was read before it was forgotten; replaced, never changed
	numbers   map[string]int32    // guarded by mu; by ID, of the splits that were listed last or have a position
	seen      map[string]seenFile // guarded by mu; by split, for those in numbers
	// paused is guarded by mu, and holds the positions of the splits that the execution has closed. It is nil unless
	// they share tasks.
	paused positions

	// These belong to the caller of Resume, Splits and Gone.
	resumed        map[string][]byte // from Resume, by ID; nil after Splits
	resumedNumbers map[string]int32  // see committedNumbers
	last           lastListing
	summary        summary
	missingSince   map[string]time.Time
	gone           []string
	nextCount      time.Time // of the process's descriptors
	warnedShort    bool

	names      names
	kept       keptFiles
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
	s := &source{
		sourceOptions: o, env: env, target: target, logger: logger, record: env.Record(),
		claims: map[string]claim{}, pipes: map[string]*pipe{}, renamed: map[string]string{},
	}
	if _, err := os.Stat(target); err == nil || !glob.HasWildcard(target) {
		return s, nil
	}
	if strings.HasSuffix(filepath.ToSlash(o.path), "/") { // Absolute may have dropped the slash
		target += "/"
	}
	s.pattern = true
	if s.glob, err = glob.ParsePath(target); err != nil {
		return nil, fmt.Errorf("path %q is not a valid pattern: %w", o.path, err)
	}
	return s, nil
}

// Resume implements connector.Resumer.
func (s *source) Resume(committed map[string][]byte) {
	s.resumed = committed
	if !s.isSharing() { // or Splits may not need them
		s.takeResumed()
	}
}

func (s *source) takeResumed() {
	if s.resumed == nil {
		return
	}
	s.summary = summary{}
	for _, b := range s.resumed {
		if all, ok := parseSummary(b); ok {
			s.summary = all
		}
	}
	committed := s.byPath(s.resumed)
	s.resumed, s.resumedNumbers = nil, committedNumbers(s.resumed)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed = committed
}

// Splits implements connectors.Source. It returns one split per file, named by its path (see
// names). If a pattern matches nothing to read, it returns a placeholder split named by the
// pattern.
func (s *source) Splits(context.Context) ([]connectors.Split, error) {
	paths := []string{s.target}
	s.gone = nil
	var folders uint64
	var dirs []string
	var matches []match
	if s.keepsFiles() {
		defer s.watchDescriptors()
	}
	if s.pattern {
		folders = s.folderVersion()
		if s.isSharing() {
			if s.last.holds(folders) {
				s.resumed = nil
				return s.last.splits, nil
			}
			s.takeResumed()
		}
		matches, dirs = s.matches()
		sortMatches(matches)
		s.noteReturned(matches)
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
	if s.keepsFiles() {
		s.kept.want(len(paths))
	}
	splits := s.numberSplits(paths)
	s.noteTimes(matches)
	s.last = lastListing{splits, dirs, folders, time.Now().Add(time.Duration(max(len(splits), len(s.committed))) * listingCost)}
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
	dir := filepath.Dir(s.target)
	if s.pattern {
		dir = filepath.Clean(s.glob.Folder())
	}
	if _, err := os.Stat(dir); s.follow && err == nil {
		return nil
	}
	return fmt.Errorf("no file matches %s: check the path (a relative one starts from the directory in which the command runs)", s.target)
}

// unread returns a pattern's splits: the matches that no other split owns under another name, and
// the splits that no longer match but have more to read. It also finds the splits that are gone.
func (s *source) unread(matches []match) []string {
	folders := s.folders()
	holders := s.holdersOf(matches, folders)
	paths := make([]string, 0, len(matches))
	for _, m := range matches {
		if holder, held := holders[m.path]; holder == m.path || !held && !s.isCopy(m, matches) && !s.isDecompressed(m, matches, holders) {
			paths = append(paths, m.path)
		}
	}
	others := map[string]bool{} // splits that no match names
	listed := func(split string) bool {
		_, found := slices.BinarySearch(paths, split)
		return found || others[split]
	}
	committed, claims := s.progress()
	for split, c := range claims {
		if !listed(split) && split != s.target && (c.idle.IsZero() || time.Since(c.idle) < goneAfter) {
			others[split] = true
		}
	}
	for _, split := range s.reviewKept(matches, paths, committed) {
		others[split] = true
	}
	missing := map[string]bool{}
	for split := range committed {
		if _, open := claims[split]; open || listed(split) || split == s.target {
			continue
		}
		if at := committed.of(split); !at.byName && s.hasMore(split, at, folders(split)) {
			others[split] = true
		} else {
			missing[split] = true
		}
	}
	for _, split := range holders {
		delete(missing, split)
	}
	s.findGone(slices.Collect(maps.Keys(missing)), len(matches) > 0, folders)
	s.noteListed(matches, listed)
	paths = slices.AppendSeq(paths, maps.Keys(others))
	lake.SortByName(paths, func(path string) string { return path })
	return paths
}

// goneAfter is how long a deleted file's split stays open, waiting for a replacement.
const goneAfter = 10 * time.Second

// hasMore reports whether a split's file was renamed before its end was read.
func (s *source) hasMore(split string, at position, files *folder) bool {
	path, ok := files.find(split, at.file)
	since, known := s.missingSince[split]
	if !ok && s.closesFiles() && at.file != (identity{}) && (!known || time.Since(since) < goneAfter) {
		if path, ok = s.findClosed(files, split, at.file); ok {
			s.foundAt(split, path)
		} else if !known {
			s.reportUnreadable(files, split, at.file)
		}
	}
	if !ok {
		s.kept.noteGone(split, at.file.inode)
	}
	return ok && files.hasMore(path, at)
}

// progress returns the committed positions, and a copy of the current claims.
func (s *source) progress() (positions, map[string]claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.committed, maps.Clone(s.claims)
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

// holders maps each matching path to the split that reads or has read the file. It can omit those that name their split.
func (s *source) holders() map[string]string {
	if !s.pattern {
		return nil
	}
	matches, _ := s.matches()
	return s.holdersOf(matches, s.folders())
}

// holdersOf is holders for matches, which it sorts by path.
func (s *source) holdersOf(matches []match, folders func(string) *folder) map[string]string {
	s.mu.Lock()
	committed := s.committed
	claims, paused := maps.Clone(s.claims), maps.Clone(s.paused)
	s.mu.Unlock()
	splits := slices.AppendSeq(make([]string, 0, len(committed)+len(claims)+len(paused)), maps.Keys(committed))
	splits = slices.AppendSeq(slices.AppendSeq(splits, maps.Keys(claims)), maps.Keys(paused))
	slices.Sort(splits)
	sortMatches(matches)
	holders, inPlace := map[string]string{}, make([]bool, len(matches))
	hold := func(path, split string, ok bool) {
		i, matched := findMatch(matches, path)
		if _, held := holders[path]; ok && !held && (!matched || !inPlace[i]) {
			holders[path] = split
		}
	}
	var rotated []rotatedSplit
	for _, split := range slices.Compact(splits) {
		at, files := committed.of(split), folders(split)
		if c, open := claims[split]; open {
			at = position{file: c.file, past: c.past}
		} else if paused[split] != nil {
			at = paused.of(split)
		}
		if i, matched := findMatch(matches, split); matched && (at.byName || matches[i].inode == at.file.inode && matches[i].mtime() == at.file.mtime) {
			inPlace[i] = true
		} else if at.file != (identity{}) {
			path, ok := files.find(split, at.file)
			hold(path, split, ok)
			if ok && path != split {
				s.foundAt(split, path)
				rotated = append(rotated, rotatedSplit{split, path, at.file.mtime})
			}
		}
		for _, id := range at.past {
			path, ok := files.moved(split, id, false)
			hold(path, split, ok)
		}
	}
	for _, r := range rotated { // last, since a file that a split has begun stays with that split
		if _, exists := findMatch(matches, r.split); exists && cmp.Or(holders[r.split], r.split) == r.split {
			for _, path := range s.successors(r, matches, folders(r.split)) {
				hold(path, r.split, true)
			}
		}
	}
	return holders
}

// Open implements connectors.Source.
func (s *source) Open(_ context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	return s.open(split, pos, false)
}

func (s *source) open(split connectors.Split, pos []byte, finding bool) (connectors.Reader, error) {
	earlier, at, err := parseCommitted(pos)
	if err != nil {
		return nil, fmt.Errorf("file %s: %w", split.ID, err)
	}
	path := s.names.pathOf(split.ID)
	if at.isStart() && len(earlier.ends) == 0 && !finding {
		if at, err = s.skipReturned(path, at); err != nil {
			return nil, explain(path, err)
		}
	}
	r := &reader{source: s, path: path, parts: lake.NewParts(s.record, path), history: earlier, before: slices.Clone(pos), finding: finding}
	r.pos = columnar.Positions{Source: s.name, Split: path, Partition: split.Partition}
	r.pos.Overtaken = wasOvertaken(pos) && !connector.AcceptsGap(s.env)
	r.shrink = shrinkFor(s.splits.Load())
	r.maxRows = s.env.BatchRows(batchRows>>r.shrink, int(s.splits.Load()))
	if err := r.start(at); isMissing(err) && s.isSharing() { // it was removed just now
		return nil, errors.Join(connectors.Transient(err), r.Close())
	} else if err != nil {
		return nil, errors.Join(explain(path, err), r.Close())
	}
	return r, nil
}

// explain adds the file name and advice to err.
func explain(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("file %s: %w: the current user may not read it; grant read access (chmod, or add the user to the file's group)", path, err)
	case vfs.OutOfFiles(err):
		err = connectors.Transient(err)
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
	return s.pattern && s.glob.Match(filepath.ToSlash(path))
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
	s.kept.clear()
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, p := range s.pipes {
		errs = append(errs, p.end())
	}
	clear(s.pipes)
	return errors.Join(errs...)
}
