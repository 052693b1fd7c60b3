package lake

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"

	"golang.org/x/text/transform"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/readahead"
	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	requestBytes = 4 << 20   // one read of the object
	chunkBytes   = 256 << 10 // one read of its text
	batchBytes   = 2 << 20   // the text at which a Read ends
)

// text is the rows of an object in a format of text. Unlike a file that is followed, it cannot change.
type text struct {
	decoder codec.Decoder
	framer  codec.Framer
	maxLine int

	from     io.Reader // UTF-8
	unpacked io.Closer // nil unless it is compressed
	onlyCR   bool
	buf      []byte
	unread   []byte          // of buf
	end      bool            // unread is all that is left
	err      error           // that from has returned
	queue    readahead.Queue // may hold text beyond unread

	progress
	singleLine bool // the last row was one line, so the next one may be too
	failed     int  // rows of this read
	maxRows    int  // of a read
	pos        columnar.Positions
}

func (s *source) openText(f codec.File, schema *columnar.Schema, want []string, from progress) (rows, error) {
	decoder, err := s.format.Decoder(schema, want, s.in.Key, s.in.Format.Config)
	if err != nil {
		return nil, err
	}
	t := &text{decoder: decoder, framer: codec.FramerOf(decoder), maxLine: s.maxLine, maxRows: s.env.BatchRows(batchRows, 1)}
	raw := bufio.NewReaderSize(io.NewSectionReader(f, 0, f.Size), int(max(min(f.Size, requestBytes), textform.LineSearch)))
	form, err := t.detect(raw, s)
	if err == nil {
		err = t.head()
	}
	t.queue = readahead.New(readahead.Options{Text: t, Decoder: decoder, MaxRows: t.maxRows, MaxLine: t.maxLine, Readers: s.Readers})
	if err != nil || from.offset <= t.offset {
		return t, err
	}
	start := int64(form.Mark) + from.offset
	if t.from == raw {
		raw.Reset(io.NewSectionReader(f, start, f.Size-start))
		t.unread = nil
		t.end = false
		t.err = nil
	} else {
		err = t.discard(from.offset - t.offset)
	}
	t.progress = from
	return t, err
}

// detect finds out how the object holds its text, and sets from.
func (t *text) detect(r *bufio.Reader, s *source) (form textform.Form, err error) {
	head, err := r.Peek(textform.LineSearch)
	if c := textform.CompressionOf(head); c != nil {
		unpacked, failed := c.Decompress(r)
		if failed != nil {
			return form, failed
		}
		t.unpacked, r = unpacked, bufio.NewReaderSize(unpacked, textform.LineSearch)
		head, err = r.Peek(textform.LineSearch)
	}
	if err != nil && err != io.EOF {
		return form, err
	}
	if err := textform.CheckText(head); err != nil {
		return form, fmt.Errorf("it %w", err)
	}
	form, _ = textform.Of(head, true, s.encoding)
	_, err = r.Discard(form.Mark)
	t.from, t.onlyCR = r, form.OnlyCR
	if form.Decoder != nil {
		t.from = transform.NewReader(r, form.Decoder)
	}
	return form, err
}

func (t *text) head() error {
	for len(t.unread) <= textform.MaxHeadBytes {
		if err := t.fill(); err != nil {
			return err
		}
		if n, ok, err := t.framer.Head(t.unread, t.end); err != nil || ok || t.end {
			t.take(n)
			return err
		}
	}
	return textform.ErrLongHead
}

// fill reads at least as much as is unread, so rescanning a long row costs at most twice its length.
func (t *text) fill() error {
	had := len(t.unread)
	t.buf = slices.Grow(append(t.buf[:0], t.unread...), max(chunkBytes, had))
	var err error
	for err == nil && len(t.buf) < cap(t.buf) {
		free, offset := t.buf[len(t.buf):cap(t.buf)], t.offset+int64(len(t.buf))
		n := t.queue.Buffered(free, offset)
		if n == 0 {
			n, err = t.ReadAt(free, offset)
		}
		t.buf = t.buf[:len(t.buf)+n]
	}
	t.unread, t.end = t.buf, err == io.EOF
	if t.end {
		return nil
	}
	return err
}

// ReadAt reads the next text, whatever the offset. An error repeats.
func (t *text) ReadAt(p []byte, _ int64) (n int, _ error) {
	if t.err == nil {
		n, t.err = t.from.Read(p)
	}
	if t.onlyCR {
		textform.ReplaceCR(p[:n])
	}
	return n, t.err
}

func (t *text) take(n int) {
	t.row += int64(bytes.Count(t.unread[:n], []byte{'\n'}))
	t.offset, t.unread = t.offset+int64(n), t.unread[n:]
}

func (t *text) discard(n int64) error {
	buffered := min(n, int64(len(t.unread)))
	t.unread = t.unread[buffered:]
	if _, err := io.CopyN(io.Discard, t.from, n-buffered); err != nil {
		return fmt.Errorf("find the position in it: %v", err)
	}
	return nil
}

func (t *text) read(until int64, fail func(int64, []byte, error)) (*columnar.Batch, error) {
	t.pos.Offset, t.failed = t.pos.Offset[:0], 0
	if until != toTheEnd {
		t.queue.Stop()
	} else if rows := t.queue.Next(t.offset, t.unread); rows != nil {
		return t.takeQueued(rows), nil
	}
	start, until := t.offset, min(until, t.offset+batchBytes)
	for t.decoder.Rows()+t.failed < t.maxRows && t.offset < until && (len(t.unread) > 0 || !t.end) {
		if t.singleLine && t.tryLine() {
			continue
		}
		if err := t.next(fail); err != nil {
			return nil, err
		}
	}
	if t.offset == start {
		return nil, io.EOF
	}
	if t.singleLine && !t.end {
		t.queue.Observe(t.pos.Offset)
	}
	b := t.decoder.Flush()
	b.Pos = &t.pos
	return b, nil
}

// takeQueued consumes rows that were decoded ahead.
func (t *text) takeQueued(rows *readahead.Rows) *columnar.Batch {
	for range rows.Batch.Rows {
		t.row++
		t.pos.Offset = append(t.pos.Offset, t.row)
	}
	t.offset, t.unread = t.offset+int64(len(rows.Text)), t.unread[min(len(rows.Text), len(t.unread)):]
	rows.Batch.Pos = &t.pos
	return rows.Batch
}

// tryLine decodes the next line if that is a row, which saves searching for the row's end.
func (t *text) tryLine() bool {
	n := bytes.IndexByte(t.unread, '\n') + 1
	if n == 0 || n > t.maxLine {
		return false
	}
	if row := t.framer.Line(t.unread[:n]); row == nil || t.decoder.Decode(row) != nil {
		return false
	}
	t.row++
	t.offset += int64(n)
	t.unread = t.unread[n:]
	t.number(t.row)
	return true
}

// next consumes a row or the text between two, or else reads more.
func (t *text) next(fail func(int64, []byte, error)) error {
	line := t.row + 1
	reject := func(row []byte, err error) {
		t.failed++
		fail(line, bytes.Clone(row), textform.Hint(row, err))
	}
	row, n := t.framer.Next(t.unread, t.maxLine, t.end)
	t.singleLine = false
	switch {
	case n == 0 && len(t.unread) <= t.maxLine:
		return t.fill()
	case n == 0:
		reject(t.unread[:min(len(t.unread), 1024)], t.errLong())
		return t.skip()
	case len(row) > t.maxLine:
		reject(row[:min(len(row), 1024)], t.errLong())
	case row != nil:
		t.singleLine = t.decode(row, reject)
		t.number(line)
	}
	t.take(n)
	t.singleLine = t.singleLine && t.row == line
	return nil
}

func (t *text) errLong() error {
	return fmt.Errorf("the row has more than %d bytes (max_line)", t.maxLine)
}

// decode appends a row, or those of an envelope, and reports whether the text was one good row.
func (t *text) decode(text []byte, reject func([]byte, error)) bool {
	unpacker, ok := t.decoder.(codec.Unpacker)
	if !ok {
		err := t.decoder.Decode(text)
		if err != nil {
			reject(text, err)
		}
		return err == nil
	}
	rows, err := unpacker.Unpack(text)
	if err != nil {
		reject(text, err)
		return false
	}
	for row := range rows {
		if err := t.decoder.Decode(row); err != nil {
			reject(row, err)
		}
	}
	return false
}

// number gives the rows that were just decoded their line.
func (t *text) number(line int64) {
	for rows := t.decoder.Rows(); len(t.pos.Offset) < rows; {
		t.pos.Offset = append(t.pos.Offset, line)
	}
}

// skip discards a row that is too long.
func (t *text) skip() error {
	for over := t.framer.Skip(); ; {
		n, done := over(t.unread)
		t.take(n)
		if done || t.end {
			return nil
		}
		if err := t.fill(); err != nil {
			return err
		}
	}
}

func (t *text) at() progress { return t.progress }

func (t *text) count() int64 { return t.row + 1 }

func (t *text) warning() string { return codec.Warning(t.decoder) }

func (t *text) Close() error {
	t.queue.Stop()
	if t.unpacked == nil {
		return nil
	}
	return t.unpacked.Close()
}
