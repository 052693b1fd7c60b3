package file

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/operators/columnar"
)

// Replay implements connectors.Replayer.
func (s *source) Replay(_ context.Context, split connectors.Split, from, until []byte) (connectors.Reader, error) {
	path := s.names.pathOf(split.ID)
	h, err := replayed(path, until)
	if err != nil {
		return nil, err
	}
	r := &replayReader{source: s, path: path, partition: s.numberOf(split), ends: h.ends, unlisted: h.unlisted}
	if len(from) >= 8 {
		r.index = next(&from)
	}
	if _, r.from, err = parseCommitted(from); err != nil {
		return nil, explain(path, err)
	}
	return r, nil
}

// Extent implements connectors.Replayer. It counts lines as rows, except one for a header.
func (s *source) Extent(_ context.Context, split connectors.Split, until []byte) (connectors.Extent, error) {
	if all, ok := parseSummary(until); ok && all.lines > 0 {
		return connectors.Extent{Deleted: all.lines, Missing: fmt.Sprintf("%d deleted files of %s", all.files, s.target)}, nil
	}
	path := s.names.pathOf(split.ID)
	h, err := replayed(path, until)
	if err != nil {
		return connectors.Extent{}, err
	}
	header, err := s.headerLines()
	if err != nil {
		return connectors.Extent{}, err
	}
	e, files := connectors.Extent{Deleted: h.forgotten}, s.folderOf(path)
	for _, end := range h.ends {
		if _, ok := files.locate(path, end); ok {
			e.Rows += max(0, end.lines()-header)
		} else {
			e.Deleted += end.lines()
		}
	}
	if full, err := filepath.Abs(path); err == nil { // the file may only be missing from this working directory
		path = full
	}
	switch {
	case e.Deleted > 0 && e.Rows > 0:
		e.Missing = "rotated files of " + path
	case e.Deleted > 0:
		e.Missing = path
	}
	e.Ended = !s.follow && until != nil && h.ends[len(h.ends)-1].isEnd()
	return e, nil
}

// headerLines returns 1 if the format begins each file with the names of the columns, and else 0.
func (s *source) headerLines() (int64, error) {
	d, err := s.decoder()
	if h, ok := d.(interface{ TakesHeader() bool }); ok && h.TakesHeader() {
		return 1, err
	}
	return 0, err
}

// Restarts reports whether a split that is opened without a position has all rows up to until again. It
// would not return to a file that was rotated.
func (s *source) Restarts(split connectors.Split, until []byte) bool {
	path := s.names.pathOf(split.ID)
	h, err := replayed(path, until)
	if err != nil || len(h.ends) > 1 || h.forgotten > 0 {
		return false
	}
	found, exists := s.folderOf(path).locate(path, h.ends[0])
	return !exists || found == path // Extent reports one that is gone
}

// replayed returns the history of a split, with until as its last end.
func replayed(path string, until []byte) (history, error) {
	if _, ok := parseSummary(until); ok {
		return history{ends: []position{{}}}, nil // nothing is left of those files
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() && !info.IsDir() {
		return history{}, fmt.Errorf("%w: %s is a pipe or a device", connectors.ErrNoReplay, path)
	}
	h, at, err := parseCommitted(until)
	if err != nil {
		return h, fmt.Errorf("%w: %w", connectors.ErrNoReplay, explain(path, err))
	}
	h.ends = append(h.ends, at)
	return h, nil
}

// locate finds a file with the text that was read at path up to end. Unlike find, it accepts any
// copy, because nothing after end is read.
func (f *folder) locate(path string, end position) (string, bool) {
	if end.byName {
		return path, end.offset > 0 && f.hasMore(path, position{offset: end.offset - 1})
	}
	if found, ok := f.find(path, end.file); ok {
		return found, true
	}
	for _, s := range f.rotations(path, laterNameOf) {
		if f.holds(s.path, end.file) {
			return s.path, true
		}
	}
	return "", false
}

// replayReader reads the files of a split again, each up to where the pipeline left it. Its
// position is the index of a file (8 bytes) followed by the position in that file.
type replayReader struct {
	source    *source
	path      string // names the split
	partition int32
	ends      []position
	unlisted  int64 // the split's files before ends

	index uint64   // in ends
	from  position // where to start in that file
	file  *reader  // nil until it is open
}

// Read implements connectors.Reader.
func (r *replayReader) Read(ctx context.Context) (*connectors.Read, error) {
	for ; r.index < uint64(len(r.ends)); r.index, r.from = r.index+1, (position{}) {
		if r.file == nil {
			if err := r.enter(r.ends[r.index]); err != nil {
				return nil, errors.Join(explain(r.path, err), r.Close())
			}
		}
		if r.file == nil {
			continue
		}
		got, err := r.file.Read(ctx)
		if err == nil {
			got.Next = append(binary.BigEndian.AppendUint64(nil, r.index), got.Next...)
			got.AtEnd = false // the split is not idle between two files
		}
		if !errors.Is(err, io.EOF) {
			return got, err
		}
		if err := r.Close(); err != nil {
			return nil, err
		}
	}
	return nil, io.EOF
}

// errRotated makes the engine reopen the split, which locates the file again.
var errRotated = fmt.Errorf("%w: it was rotated during the backfill", connectors.ErrTransient)

// enter opens the file that was read up to end, unless it is gone or had no rows.
func (r *replayReader) enter(end position) error {
	if end.isStart() {
		return nil
	}
	found, ok := r.source.folderOf(r.path).locate(r.path, end)
	if !ok {
		r.source.env.Lose("file_not_replayed", end.lines(), "a file that was read before is gone or was rewritten; state that is kept still has its rows, but what is computed again lacks them: "+r.path)
		return nil
	}
	in, err := openInput(found)
	if isMissing(err) {
		return errRotated
	}
	if err != nil {
		return err
	}
	// Use a separate source, which neither follows nor claims the file.
	alone := &source{sourceOptions: r.source.sourceOptions, logger: r.source.logger}
	alone.follow = false
	r.file = &reader{source: alone, path: r.path, parts: lake.NewParts(r.source.record, r.path), textReader: textReader{in: in}, maxRows: batchRows}
	r.file.history.unlisted = r.unlisted + int64(r.index)
	r.file.pos = columnar.Positions{Source: alone.name, Split: r.path, Partition: r.partition}
	if head, _ := hashOf(in, 0, min(end.file.read, headBytes)); !end.byName && head != end.file.head {
		return errRotated
	}
	if _, err := in.detectForm(false, alone.encoding); err != nil {
		return err
	}
	if err := errors.Join(in.endAt(end), r.file.newDecoder()); err != nil {
		return err
	}
	return r.file.begin(in, r.from)
}

// endAt limits the content to the rows that had been read at end.
func (in *input) endAt(end position) error {
	rest := end.skip + end.cut // decoded bytes after the offset
	if d := in.form.Decoder; d != nil && rest > 0 {
		raw := make([]byte, utf8.UTFMax*(rest+1))
		n, err := in.ReadAt(raw, end.offset)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		_, used, _ := d.Transform(make([]byte, rest), raw[:n], true) // stops when the text is full
		d.Reset()
		rest = int64(used)
	}
	in.limit = end.offset + rest
	return nil
}

// Committed implements connectors.Reader.
func (r *replayReader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (r *replayReader) Close() error {
	if r.file == nil {
		return nil
	}
	file := r.file
	r.file = nil
	return file.Close()
}

// Replay implements connectors.Replayer. Earlier versions of the files are gone, so it reads
// them once as they are now.
func (w *tableSource) Replay(_ context.Context, _ connectors.Split, from, _ []byte) (connectors.Reader, error) {
	return w.newReader(from, false), nil
}

// Extent implements connectors.Replayer. It reads the table to count its rows.
func (w *tableSource) Extent(ctx context.Context, _ connectors.Split, until []byte) (connectors.Extent, error) {
	e := connectors.Extent{Ended: true}
	now, err := w.look()
	if err != nil {
		return e, err
	}
	if len(now.paths) == 0 {
		return e, fmt.Errorf("%w: %s is missing", connectors.ErrNoReplay, w.files.target)
	}
	e.Changed = len(until) > 0 && string(until) != string(tablePosition(now.fingerprint))
	if e.Changed && !slices.ContainsFunc(now.paths, func(path string) bool { return !isBlank(path) }) {
		return e, fmt.Errorf("%w: %s is empty: %s", connectors.ErrNoReplay, w.files.target, emptiedAdvice)
	}
	e.Rows, err = w.newReader(nil, false).scans.CountRows(ctx)
	return e, err
}
