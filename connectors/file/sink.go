package file

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

// sink appends rows to a file and, on recovery, truncates it to the last committed length.
//
// Before the first commit there is no such length, yet recovery must keep the file's original
// contents and remove a partial epoch. So the sink records the original length in a sidecar file
// (see mark) before its first write, and the first commit removes the sidecar.
//
// The file can be moved or replaced at any time. Handles and marks identify their file, so the
// sink never truncates another one, and starts a new file if its own is gone.
type sink struct {
	path       string
	owner      string // the pipeline and its node
	newEncoder func() (codec.Encoder, error)
	writer     sinkWriter // serves the sink's own Write
	logger     *slog.Logger

	mu     sync.Mutex // serializes appendLines; no other method overlaps with writers
	file   *os.File
	length int64    // bytes in the file
	kept   int64    // bytes that the file keeps if the open epoch aborts
	first  bool     // no epoch has committed to the file
	marked bool     // the sidecar file records kept
	before *written // fingerprint of the kept bytes
	begins []byte   // the first bytes that the open epoch appended
	last   *handle  // of the last committed epoch; nil if there is none
	prefix []byte   // precedes the rows of the first epoch
	buf    []byte
	dirty  bool // something was written since the last Prepare
}

// handle is what Prepare leaves in the epoch's transaction.
type handle struct {
	Path   string `json:"path"`
	Length int64  `json:"length"`
	// Written fingerprints the file. It is nil in handles of older versions.
	Written *written `json:"file,omitempty"`
}

// flushBytes is the size at which the buffer is written to the file.
const flushBytes = 256 << 10

func newSink(path string, env connectors.Env, newEncoder func() (codec.Encoder, error)) (connectors.ConcurrentSink, error) {
	e, err := newEncoder()
	if err != nil {
		return nil, err
	}
	logger := cmp.Or(env.Logger, slog.New(slog.DiscardHandler))
	s := &sink{path: path, owner: env.Pipeline + "/" + env.Node, newEncoder: newEncoder, logger: logger}
	s.writer = sinkWriter{sink: s, encoder: e}
	return s, nil
}

// Write implements connectors.StagedSink.
func (s *sink) Write(b *columnar.Batch, rowError func(int32, error)) error {
	return s.writer.Write(b, rowError)
}

// NewWriter implements connectors.ConcurrentSink.
func (s *sink) NewWriter() (connectors.StagedWriter, error) {
	e, err := s.newEncoder()
	return &sinkWriter{sink: s, encoder: e}, err
}

// sinkWriter encodes batches in parallel with other writers and appends each in one piece.
type sinkWriter struct {
	sink    *sink
	encoder codec.Encoder
	row     []byte
}

// lineBuffers is shared because a source with hundreds of splits has as many writers.
var lineBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (w *sinkWriter) Write(b *columnar.Batch, rowError func(int32, error)) error {
	lines := lineBuffers.Get().(*[]byte)
	defer lineBuffers.Put(lines)
	*lines = (*lines)[:0]
	for row := range b.Selected() {
		out, err := w.encoder.Encode(w.row[:0], b, row)
		if err != nil {
			rowError(row, err)
			continue
		}
		w.row = out
		*lines = append(append(*lines, out...), '\n')
	}
	return w.sink.appendLines(*lines)
}

func (*sinkWriter) Close() error { return nil }

func (s *sink) appendLines(lines []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.first && s.length == s.kept && len(s.buf) == 0 {
		s.buf = append(s.buf, s.prefix...)
	}
	s.buf = append(s.buf, lines...)
	s.dirty = s.dirty || len(lines) > 0
	if len(s.buf) >= flushBytes {
		return s.flush()
	}
	return nil
}

func (s *sink) flush() error {
	if !s.inPlace() {
		if err := s.replace(); err != nil {
			return err
		}
	}
	if s.length == s.kept {
		s.begins = append(s.begins[:0], s.buf[:min(len(s.buf), beginBytes)]...)
		if s.first {
			if err := writeMark(s.path, mark{s.owner, s.kept, s.before, s.begins}); err != nil {
				return err
			}
			s.marked = true
		}
	}
	n, err := s.file.Write(s.buf)
	s.length += int64(n)
	s.buf = s.buf[:copy(s.buf, s.buf[n:])]
	if err != nil {
		return fmt.Errorf("write %s: %w", s.path, err)
	}
	return nil
}

// Prepare implements connectors.StagedSink.
func (s *sink) Prepare(context.Context, uint64) ([]byte, error) {
	if !s.dirty {
		return nil, nil
	}
	if err := s.flush(); err != nil {
		return nil, err
	}
	if err := s.file.Sync(); err != nil {
		return nil, fmt.Errorf("sync %s: %w", s.path, err)
	}
	w, err := writtenTo(s.file, s.length)
	if err != nil {
		return nil, err
	}
	s.dirty = false
	return json.Marshal(handle{s.path, s.length, w})
}

// inPlace reports whether the open file is still at the path and holds what the sink wrote.
func (s *sink) inPlace() bool {
	at, err := os.Stat(s.path)
	if err != nil {
		return false
	}
	open, err := s.file.Stat()
	return err == nil && os.SameFile(at, open) && at.Size() >= s.length && s.before.is(s.file, s.kept) &&
		(s.length == s.kept || beganBy(s.file, s.kept, s.begins))
}

// replace starts a new file after the old one was moved or deleted. The open epoch's rows move to
// the new file; the old one keeps the committed rows.
func (s *sink) replace() error {
	rows := make([]byte, s.length-s.kept, s.length-s.kept+int64(len(s.buf)))
	if !readFull(s.file, rows, s.kept) {
		return fmt.Errorf("%s was truncated while the pipeline wrote to it; the epoch is written again: %w", s.path, connectors.ErrTransient)
	}
	rows = append(rows, s.buf...)
	if s.first {
		rows = rows[len(s.prefix):]
	}
	if err := s.abandon(); err != nil {
		return err
	}
	if err := s.begin(); err != nil {
		return err
	}
	s.buf = append(append(s.buf[:0], s.prefix...), rows...)
	return nil
}

// Commit implements connectors.StagedSink. Prepare has already put the rows in place.
func (s *sink) Commit(_ context.Context, b []byte) error {
	if err := s.setLast(b); err != nil {
		return err
	}
	s.keep(s.last)
	return s.unmark()
}

// setLast decodes and stores the handle of the last committed epoch.
func (s *sink) setLast(b []byte) error {
	s.last = nil
	if b == nil {
		return nil
	}
	if err := json.Unmarshal(b, &s.last); err != nil {
		return fmt.Errorf("handle of %s: %w", s.path, err)
	}
	if s.last.Path != s.path {
		return fmt.Errorf("the last epoch wrote to %s, but the path is now %s: set the path back, or give the sink another name", s.last.Path, s.path)
	}
	return nil
}

// keep advances the committed length to that of a handle.
func (s *sink) keep(h *handle) {
	s.first, s.kept = false, h.Length
	if h.Written != nil {
		s.before = h.Written
	}
}

// unmark removes the sidecar file.
func (s *sink) unmark() error {
	if !s.marked {
		return nil
	}
	s.marked = false
	return removeMark(s.path)
}

// Recover implements connectors.StagedSink.
func (s *sink) Recover(_ context.Context, last []byte) error {
	s.buf, s.dirty = s.buf[:0], false
	if err := s.setLast(last); err != nil {
		return err
	}
	if s.file == nil {
		return s.begin()
	}
	if s.last != nil && s.last.isOf(s.file) {
		s.keep(s.last)
	}
	if !s.inPlace() {
		return errors.Join(s.abandon(), s.begin())
	}
	return errors.Join(s.truncate(s.kept), s.unmarkIfCommitted())
}

// abandon truncates a moved or deleted file to its committed length and closes it.
func (s *sink) abandon() error {
	if s.before.is(s.file, s.kept) {
		if err := s.truncate(s.kept); err != nil {
			return err
		}
	}
	return s.Close()
}

// isOf reports whether f starts with the bytes that the handle describes.
func (h *handle) isOf(f *os.File) bool {
	if h.Written != nil {
		return h.Written.is(f, h.Length)
	}
	last := make([]byte, min(h.Length, 1))
	return readFull(f, last, h.Length-int64(len(last))) && (h.Length == 0 || last[0] == '\n')
}

// begin opens the file at the path and determines how much of it to keep.
func (s *sink) begin() error {
	if err := s.open(); err != nil {
		return err
	}
	info, err := s.file.Stat()
	if err != nil {
		return err
	}
	m, found, err := readMark(s.path)
	if err != nil {
		return err
	}
	if found && m.Owner != s.owner {
		return fmt.Errorf("%s is written by %s, whose first epoch is not finished: let that run, or remove %s to give it up", s.path, m.Owner, markPath(s.path))
	}
	s.marked = found
	// A new file may begin with the same few rows as the last one; then the mark decides.
	ours := s.last != nil && s.last.isOf(s.file) && (!found || s.last.Written == nil || s.last.Written.Inode == inodeOf(info))
	switch {
	case ours:
		s.keep(s.last)
	case found && m.isOf(s.file, info):
		s.first, s.kept = true, m.Length // drop the remains of a crashed first epoch
	default:
		s.first, s.kept = true, info.Size()
		if err := s.unmark(); err != nil {
			return err
		}
		s.warnIfReplaced()
	}
	if s.before, err = writtenTo(s.file, s.kept); err != nil {
		return err
	}
	if err := s.findPrefix(); err != nil {
		return err
	}
	return errors.Join(s.truncate(s.kept), s.unmarkIfCommitted())
}

// warnIfReplaced warns if the sink is about to append to a file that replaced its own.
func (s *sink) warnIfReplaced() {
	if s.kept > 0 && s.last != nil {
		s.logger.Warn("this is not the file that the pipeline wrote to last; appending to it", "file", s.path, "bytes", s.kept)
	}
}

// findPrefix sets prefix to the header of an empty file, or to a missing final newline.
func (s *sink) findPrefix() error {
	s.prefix = nil
	if s.kept == 0 {
		if h := s.writer.encoder.Header(); h != nil {
			s.prefix = append(append(s.prefix, h...), '\n')
		}
		return nil
	}
	var last [1]byte
	if _, err := s.file.ReadAt(last[:], s.kept-1); err != nil {
		return fmt.Errorf("read %s: %w", s.path, err)
	}
	if last[0] != '\n' {
		s.prefix = []byte{'\n'}
	}
	return nil
}

// unmarkIfCommitted removes the sidecar file if an epoch has committed to the file.
func (s *sink) unmarkIfCommitted() error {
	if s.first {
		return nil
	}
	return s.unmark()
}

// truncate shortens the file to want, if it is longer.
func (s *sink) truncate(want int64) error {
	end, err := s.file.Seek(0, io.SeekEnd)
	if err == nil && end > want {
		err = s.file.Truncate(want)
	}
	if err == nil {
		s.length, err = s.file.Seek(want, io.SeekStart)
	}
	if err != nil {
		return fmt.Errorf("truncate %s to its committed length: %w", s.path, err)
	}
	return nil
}

// open opens or creates the file; a new file's name is made durable too.
func (s *sink) open() error {
	f, err := os.OpenFile(s.path, os.O_RDWR|os.O_CREATE|openNow, 0o644)
	if err != nil {
		return s.openError(err)
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s %w: the sink truncates it after a crash; write to a file, or use the sink stdout", s.path, errNotRegular)
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	s.file = f
	return syncDir(s.path)
}

// openError adds advice to an error from opening the file.
func (s *sink) openError(err error) error {
	advice := ""
	if dir := filepath.Dir(s.path); isMissing(err) {
		advice = fmt.Sprintf(": create the directory first (mkdir -p %s)", dir)
	} else if errors.Is(err, fs.ErrPermission) {
		advice = ": grant this user write permission, or name another file"
	} else if info, stat := os.Stat(s.path); stat == nil && info.IsDir() {
		advice = ": name a file in it"
	}
	return fmt.Errorf("open the file to write: %w%s", err, advice)
}

// Close implements connectors.StagedSink.
func (s *sink) Close() error {
	if s.file == nil {
		return nil
	}
	f := s.file
	s.file = nil
	return f.Close()
}
