// Package readahead decodes the text that a file's reader will reach next, on several processors.
//
// Where a row begins is known only once the row before it has been read. So this package guesses that each line is a
// row that decodes. It leaves all other text to the reader, which alone reports errors and warnings.
package readahead

import (
	"bytes"
	"io"
	"runtime"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	maxChunks  = 16       // of a source; its readers cannot keep more processors busy
	chunkBytes = 1 << 20  // a chunk ends here even if it has few lines
	stepBytes  = 64 << 10 // one read; what exceeds the chunk must be copied
)

// cloner is a decoder whose rows do not depend on the rows before them.
type cloner interface {
	// Clone returns a decoder with the same options and header, for another goroutine.
	Clone() codec.Decoder
	// Covers reports whether the rows that a clone has decoded would leave this decoder's later messages unchanged.
	Covers(clone codec.Decoder) bool
}

// Options configures a Queue.
type Options struct {
	Text    io.ReaderAt   // UTF-8, read in order; it must repeat an error when the reader gets there
	Decoder codec.Decoder // the reader's, which has seen the header
	MaxRows int           // of a batch
	MaxLine int           // bytes
	Readers int           // of the source, which share the processors
}

// Queue holds the chunks that follow a reader's position. The zero value never has any. It is not safe for concurrent use.
//
//  1. The first chunk begins at a row. If all its lines are rows, so does the second.
//  2. No text is read twice, since it may be compressed: what the Queue does not decode, the reader gets from Buffered.
//  3. The Queue grows only as its chunks are used, so wrong guesses waste less than right ones have saved.
type Queue struct {
	Options
	limit int // of chunks

	plain   bool // the last batch suggests that each line is a row
	drained bool // no further chunk can be filled
	used    int  // chunks since the last Stop
	chunks  []*chunk
	current *chunk // the reader has its batch

	rest []byte // the text after the chunks
	end  int64  // the offset after rest
}

// chunk is whole lines. Its goroutine owns it until done.
type chunk struct {
	Rows
	decoder codec.Decoder
	done    sync.WaitGroup
}

// Rows is a batch with one row for each line of Text.
type Rows struct {
	Batch *columnar.Batch
	Text  []byte // its capacity also holds the next byte
	Bytes int    // without the line ends
}

// New returns an empty Queue.
func New(o Options) Queue {
	_, clones := o.Decoder.(cloner)
	_, unpacks := o.Decoder.(codec.Unpacker)
	processors, readers := runtime.GOMAXPROCS(0), max(o.Readers, 1)
	if !clones || unpacks || readers >= processors {
		return Queue{}
	}
	return Queue{Options: o, limit: min(2*processors, maxChunks) / readers}
}

// Observe takes the line numbers of a batch that the reader has decoded itself. If they have no gap, Next tries again.
func (q *Queue) Observe(lines []int64) {
	n := len(lines)
	q.plain = q.limit > 0 && n > 1 && lines[n-1]-lines[0] == int64(n-1)
}

// Next returns the rows at offset, where a line must begin. unread is the text from there that the reader already has.
// The result is valid until the next call. If it is nil, the reader must decode the next batch itself.
func (q *Queue) Next(offset int64, unread []byte) *Rows {
	if !q.plain {
		return nil
	}
	if q.used == 0 {
		q.rest = slices.Concat(unread, q.from(offset+int64(len(unread))))
		q.end = offset + int64(len(q.rest))
	}
	for !q.drained && len(q.chunks) < min(1+q.used/2, q.limit) {
		q.add()
	}
	if len(q.chunks) > 0 {
		c := q.chunks[0]
		c.done.Wait()
		if c.Batch != nil && q.Decoder.(cloner).Covers(c.decoder) {
			q.current = c
			q.chunks = slices.Delete(q.chunks, 0, 1)
			q.used++
			return &c.Rows
		}
	}
	q.Stop()
	return nil
}

// Stop waits for the goroutines, and keeps only their text.
func (q *Queue) Stop() {
	var texts [][]byte
	for _, c := range q.chunks {
		c.done.Wait()
		texts = append(texts, c.Text)
	}
	if texts != nil {
		q.rest = slices.Concat(append(texts, q.rest)...)
	}
	q.chunks = nil
	q.current = nil
	q.used = 0
	q.plain = false
	q.drained = false
}

// Buffered copies text at offset that was read ahead, and returns its length. If that is 0, the reader reads Text itself.
func (q *Queue) Buffered(p []byte, offset int64) int {
	q.rest = q.from(offset)
	return copy(p, q.rest)
}

// from returns the part of rest that begins at offset.
func (q *Queue) from(offset int64) []byte {
	if n := q.end - offset; n > 0 && n <= int64(len(q.rest)) {
		return q.rest[len(q.rest)-int(n):]
	}
	return nil
}

// add starts to decode another chunk, if there is enough text.
func (q *Queue) add() {
	c := q.current
	q.current = nil
	if c == nil {
		c = &chunk{decoder: q.Decoder.(cloner).Clone()}
		c.Text = make([]byte, 0, chunkBytes+stepBytes)
	}
	text, n := q.fill(c.Text[:0])
	c.Rows, q.rest = Rows{Text: text[:n]}, slices.Insert(q.rest, 0, text[n:]...)
	if q.drained = n == 0; !q.drained {
		q.chunks = append(q.chunks, c)
		c.done.Go(func() { c.decode(q.MaxLine) })
	}
}

// fill reads into text, of which the first n bytes are a chunk. n is 0 unless that is full and a byte follows it.
func (q *Queue) fill(text []byte) (_ []byte, n int) {
	for missing := q.MaxRows; n < chunkBytes; n = len(text) - 1 {
		had := len(text)
		if text = text[:had+q.read(text[had:had+stepBytes])]; len(text) == had {
			return text, 0
		}
		if lines := bytes.Count(text[n:len(text)-1], []byte{'\n'}); lines < missing {
			missing -= lines
			continue
		}
		for range missing {
			n += bytes.IndexByte(text[n:], '\n') + 1
		}
		return text, n
	}
	return text, bytes.LastIndexByte(text[:n], '\n') + 1
}

func (q *Queue) read(p []byte) int {
	n := copy(p, q.rest)
	switch {
	case n == 0:
		n, _ = q.Text.ReadAt(p, q.end) // the reader will get the error
		q.end += int64(n)
	case n == len(q.rest):
		q.rest = q.rest[:0] // keeps the memory
	default:
		q.rest = q.rest[n:]
	}
	return n
}

// decode sets Batch if every line is a row.
func (c *chunk) decode(maxLine int) {
	framer, size := codec.FramerOf(c.decoder), 0
	for line := range bytes.Lines(c.Text) {
		row := framer.Line(line)
		if row == nil || len(line) > maxLine || c.decoder.Decode(row) != nil {
			return
		}
		size += len(row)
	}
	c.Batch, c.Bytes = c.decoder.Flush(), size
}
