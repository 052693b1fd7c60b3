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
	"github.com/millrace/millrace/connectors/internal/textrows"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	requestBytes = 4 << 20   // one read of the object
	chunkBytes   = 256 << 10 // one read of its text
	batchBytes   = 2 << 20   // the text at which a Read ends
)

// text is the rows of an object in a format of text. Unlike a file that is followed, it cannot change.
type text struct {
	rows textrows.Cutter

	from     io.Reader // UTF-8
	unpacked io.Closer // nil unless it is compressed
	onlyCR   bool
	buf      []byte
	unread   []byte          // of buf
	end      bool            // unread is all that is left
	err      error           // that from has returned
	queue    readahead.Queue // may hold text beyond unread

	progress
	maxRows   int // of a read
	usualRows int // maxRows, unless a read asks for fewer
	pos       columnar.Positions
}

func (s *source) openText(f codec.File, schema *columnar.Schema, want []string, from progress) (rows, error) {
	decoder, err := s.format.Decoder(schema, want, s.in.Key, s.in.Format.Config)
	if err != nil {
		return nil, err
	}
	t := &text{rows: textrows.Cutter{MaxLine: s.maxLine}, maxRows: s.env.BatchRows(batchRows, 1)}
	t.usualRows = t.maxRows
	t.rows.Use(decoder)
	raw := bufio.NewReaderSize(io.NewSectionReader(f, 0, f.Size), int(max(min(f.Size, requestBytes), textform.LineSearch)))
	form, err := t.detect(raw, s)
	if err == nil {
		err = t.head()
	}
	t.queue = readahead.New(readahead.Options{Text: t, Decoder: decoder, MaxRows: t.maxRows, MaxLine: s.maxLine, Readers: s.Readers})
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
	if form, _, err = textform.Of(head, true, s.encoding); err != nil {
		return form, fmt.Errorf("it %w", err)
	}
	_, err = r.Discard(form.Mark)
	t.from, t.onlyCR = r, form.OnlyCR
	if form.Decoder != nil {
		t.from = transform.NewReader(r, form.Decoder)
	}
	return form, err
}

func (t *text) head() error {
	for len(t.unread) <= textform.MaxHeadBytes {
		if _, err := t.Fill(); err != nil {
			return err
		}
		if n, ok, err := t.rows.Framer.Head(t.unread, t.end); err != nil || ok || t.end {
			t.Take(n)
			return err
		}
	}
	return textform.ErrLongHead
}

// Fill reads at least as much as is unread, so rescanning a long row costs at most twice its length.
func (t *text) Fill() (more bool, _ error) {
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
		err = nil
	}
	return len(t.unread) > had, err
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

// Unread implements textrows.Text.
func (t *text) Unread() (text []byte, whole bool) { return t.unread, t.end }

// Take implements textrows.Text.
func (t *text) Take(n int) { t.takeLines(n, int64(bytes.Count(t.unread[:n], []byte{'\n'}))) }

func (t *text) takeLines(n int, lines int64) {
	t.row += lines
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

func (t *text) read(until int64, most int, fail func(int64, []byte, error)) (*columnar.Batch, error) {
	t.pos.Offset = t.pos.Offset[:0]
	t.rows.Reset()
	t.maxRows = min(most, t.usualRows)
	if until != toTheEnd || t.maxRows < t.usualRows {
		t.queue.Stop()
	} else if rows := t.queue.Next(t.offset, t.unread); rows != nil {
		return t.takeQueued(rows), nil
	}
	start, until := t.offset, min(until, t.offset+batchBytes)
	for t.rows.Found() < t.maxRows && t.offset < until && (len(t.unread) > 0 || !t.end) {
		if err := t.cut(until); err != nil {
			return nil, err
		}
	}
	for _, e := range t.rows.Errors {
		fail(e.Offset, e.Raw, e.Err)
	}
	t.pos.Offset = t.rows.Lines
	if t.offset == start {
		return nil, io.EOF
	}
	if t.rows.SingleLine && !t.end {
		t.queue.Observe(t.pos.Offset)
	}
	b := t.rows.Decoder.Flush()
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

// cut consumes the next lines that are rows, or else one row or the text between two. No row begins at until or later.
func (t *text) cut(until int64) error {
	line := t.row + 1
	if t.rows.SingleLine {
		within := t.unread[:min(int64(len(t.unread)), until-t.offset)]
		if n, lines := t.rows.DecodeLines(within, line, t.maxRows); n > 0 {
			t.takeLines(n, lines)
			return nil
		}
	}
	row, n, err := t.rows.Next(t)
	if err != nil {
		return err
	}
	t.Take(n)
	if row != nil {
		t.rows.Decode(row, line, t.row)
	}
	return nil
}

func (t *text) at() progress { return t.progress }

func (t *text) count() int64 { return t.row + 1 }

func (t *text) warning() string { return codec.Warning(t.rows.Decoder) }

func (t *text) Close() error {
	t.queue.Stop()
	if t.unpacked == nil {
		return nil
	}
	return t.unpacked.Close()
}
