package file

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

// sink appends the rows of committed epochs to a file.
//
// Appending at once and truncating after a crash would write each row only once. But a worker
// that was frozen and replaced would then overwrite or truncate its successor's rows before it
// learns of it, and a lock would stay with the frozen process. So an epoch's rows go to a side
// file, which is copied to the output once the epoch has committed.
//
//  1. The output gets only committed rows, at the offset in their side file's name. Whoever
//     copies them, however late, writes the same bytes to the same place.
//  2. The side file of a committed epoch is removed only when the output holds it durably.
//  3. The output is never truncated, except once after a version that wrote ahead of its commits.
//  4. The output is open only during a call, so it can be moved or replaced at any time.
//  5. A compressed output gets each epoch as members of its own, so it is valid after every copy.
type sink struct {
	*sinkPlan
	path   string
	owner  string // the pipeline and its node
	sides  sideFiles
	writer sinkWriter // serves the sink's own Write
	logger *slog.Logger

	format *rowFormat // changes only in Recover
	packer packer

	last     handle  // of the last committed epoch
	seen     *string // the handle that Recover has last compared with the output
	prepared string  // the side file of the last Prepare, until the epoch's outcome is known

	mu   sync.Mutex // serializes appendLines; no other method overlaps with writers
	open *os.File   // the side file of the open epoch; nil until it has rows
	buf  *bufio.Writer
}

// handle is what Prepare leaves in the epoch's transaction.
type handle struct {
	Path string `json:"path"`
	// Length and Written describe the output with the epoch's rows. Written is nil in the oldest handles.
	Length  int64    `json:"length"`
	Written *written `json:"file,omitempty"`

	// The rest is absent from the handles of versions that wrote ahead of their commits.
	Side   string `json:"side,omitempty"`   // the side file's name, without its offset
	Number uint64 `json:"number,omitempty"` // counts the sink's committed side files
	Header int64  `json:"header,omitempty"` // bytes of the side file that precede the rows

	// These are absent from the handles of versions that ignored the path's extension.
	Format     string `json:"format,omitempty"`
	Compressed bool   `json:"compressed,omitempty"`
}

// flushBytes is the size of the writes to a side file.
const flushBytes = 256 << 10

// newSink changes no file. It rejects an output with other columns, so that a pipeline does not
// replace the running version only to stop.
func newSink(p *sinkPlan, env connectors.Env) (connector.ConcurrentSink, error) {
	path, err := lake.Absolute(env.Dir, p.stated)
	if err != nil {
		return nil, err
	}
	s := &sink{
		sinkPlan: p, path: path, owner: env.Pipeline + "/" + env.Node, format: cmp.Or(p.named, p.given),
		logger: cmp.Or(env.Logger, slog.New(slog.DiscardHandler)), buf: bufio.NewWriterSize(nil, flushBytes),
	}
	s.sides, s.writer = newSideFiles(path, s.owner), sinkWriter{sink: s}
	if err := s.checkHeaderAtPath(); err != nil {
		return nil, err
	}
	return s, nil
}

// Write implements connectors.StagedSink.
func (s *sink) Write(b *columnar.Batch, rowError func(int32, error)) error {
	return s.writer.Write(b, rowError)
}

// NewWriter implements connector.ConcurrentSink.
func (s *sink) NewWriter() (connector.StagedWriter, error) {
	return &sinkWriter{sink: s}, nil
}

// sinkWriter encodes batches in parallel with other writers and appends each in one piece.
type sinkWriter struct {
	sink    *sink
	format  *rowFormat // of the encoder
	encoder codec.Encoder
	row     []byte
}

// lineBuffers is shared because a source with hundreds of splits has as many writers.
var lineBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (w *sinkWriter) Write(b *columnar.Batch, rowError func(int32, error)) error {
	if f := w.sink.format; f != w.format {
		e, err := f.newEncoder(w.sink.logger)
		if err != nil {
			return err
		}
		w.format, w.encoder = f, e
	}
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

func (s *sink) appendLines(lines []byte) (err error) {
	if len(lines) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		if s.open, err = s.sides.create(s.last.Number + 1); err != nil {
			return err
		}
		s.buf.Reset(s.open)
		_, _ = s.buf.Write(s.format.header) // the next write repeats an error
	}
	if _, err := s.buf.Write(lines); err != nil {
		return fmt.Errorf("stage rows for %s: %w", s.path, err)
	}
	return nil
}

// Prepare implements connectors.StagedSink.
func (s *sink) Prepare(context.Context, uint64) (_ []byte, err error) {
	defer func() { err = outage(err) }()
	if s.open == nil {
		return nil, nil
	}
	out, err := openOutput(s.path)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	h, err := s.seal(out)
	if err != nil {
		return nil, err
	}
	text, err := out.addition(s.open, h, out.size)
	if err != nil {
		return nil, err
	}
	h.Length = out.size + text.Size()
	if h.Written, err = out.writtenWith(text); err != nil {
		return nil, err
	}
	side := s.open
	s.open, s.prepared = nil, h.Side
	if err := side.Close(); err != nil {
		return nil, fmt.Errorf("stage rows for %s: %w", s.path, err)
	}
	if err := s.sides.place(side.Name(), out.size); isMissing(err) {
		// A worker that has replaced this one does that.
		return nil, fmt.Errorf("the rows staged for %s were removed; the epoch is written again: %w", s.path, connectors.ErrTransient)
	} else if err != nil {
		return nil, err
	}
	return json.Marshal(h)
}

// seal gives the open side file the output's form, and makes it durable.
func (s *sink) seal(out *output) (h handle, err error) {
	h = handle{Path: s.path, Number: s.last.Number + 1, Header: int64(len(s.format.header)), Format: s.format.name}
	var last string
	if h.Compressed, last, err = s.checkCompression(out); err != nil {
		return h, err
	}
	if err = s.buf.Flush(); err == nil && h.Compressed {
		h.Header, err = s.compressSide(out, last)
	}
	if err = cmp.Or(err, s.open.Sync()); err != nil {
		return h, fmt.Errorf("stage rows for %s: %w", s.path, err)
	}
	h.Side = sideID(s.open.Name())
	return h, nil
}

// Commit implements connectors.StagedSink.
func (s *sink) Commit(_ context.Context, b []byte) (err error) {
	defer func() { err = outage(err) }()
	if err := s.setLast(b); err != nil {
		return err
	}
	out, err := openOutput(s.path)
	if err != nil {
		return err
	}
	return errors.Join(s.publish(out), out.Close())
}

// Recover implements connectors.StagedSink.
func (s *sink) Recover(_ context.Context, last []byte) (err error) {
	defer func() { err = outage(err) }()
	if err := errors.Join(s.discard(), s.setLast(last)); err != nil {
		return err
	}
	out, err := openOutput(s.path)
	if err != nil {
		return err
	}
	defer out.Close()
	// After an abort, this worker may have been replaced without knowing it.
	fresh := s.seen == nil || *s.seen != string(last)
	if fresh && s.last.Side == "" {
		if err := out.removeUncommitted(s.last, s.owner); err != nil {
			return err
		}
	}
	if err := s.publish(out); err != nil {
		return err
	}
	if err := s.continueFile(out); err != nil {
		return err
	}
	s.seen = new(string(last))
	if fresh && s.last.Path != "" && out.size > 0 && !s.last.isOf(out.File) {
		s.logger.Warn("this is not the file that the pipeline wrote to last; appending to it", "file", s.path, "bytes", out.size)
	}
	return nil
}

// setLast decodes and stores the handle of the last committed epoch, which is nil if there is none.
func (s *sink) setLast(b []byte) error {
	var h handle
	if b != nil {
		if err := json.Unmarshal(b, &h); err != nil {
			return fmt.Errorf("handle of %s: %w", s.path, err)
		}
		if h.Path != s.path {
			if err := s.leave(h); err != nil {
				return err
			}
			h = handle{Number: h.Number}
		}
	}
	s.last = h
	return nil
}

// publish copies the last committed epoch to the output, unless that is done, and removes the
// side files that can no longer commit.
func (s *sink) publish(out *output) error {
	for done := s.last.Side == ""; !done; {
		name, offset, err := s.sides.find(s.last.Side)
		if err == nil && name == "" {
			break
		}
		if err == nil {
			done, err = s.copySide(out, name, offset)
		}
		if err != nil && !isMissing(err) { // else another worker is doing the same
			return err
		}
	}
	prepared := s.prepared
	s.prepared = ""
	return s.sides.remove(s.last.Number, s.last.Side, prepared)
}

// copySide copies a side file to its offset. If the output no longer continues there, because it
// was moved or edited, it assigns the side file the output's end instead, and done is false.
func (s *sink) copySide(out *output, name string, offset int64) (done bool, err error) {
	side, err := openSide(name)
	if err != nil {
		return false, err
	}
	defer side.Close()
	if err := out.measure(); err != nil {
		return false, err
	}
	var text *io.SectionReader
	if offset <= out.size {
		if text, err = out.addition(side, s.last, offset); err != nil {
			return false, err
		}
	}
	if text == nil || !out.continuesWith(text, offset) {
		return false, s.sides.place(name, out.size)
	}
	return true, out.write(text, offset)
}

// discard removes the rows of the open epoch, unless they are prepared.
func (s *sink) discard() error {
	if s.open == nil {
		return nil
	}
	side := s.open
	s.open = nil
	return errors.Join(side.Close(), removeFile(side.Name()))
}

// Close implements connectors.StagedSink.
func (s *sink) Close() error { return errors.Join(s.discard(), s.completeEmpty(), s.sides.close()) }
