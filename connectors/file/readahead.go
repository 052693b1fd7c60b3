package file

import (
	"github.com/millrace/millrace/connectors/internal/readahead"
	"github.com/millrace/millrace/operators/columnar"
)

// startQueue lets other processors decode the file. A pipe would make the reader wait for text that it does not need
// yet, and in transcoded text the offsets of lines are unknown.
func (r *reader) startQueue() {
	if r.in.file != nil && r.in.form.Decoder == nil {
		r.queue = readahead.New(readahead.Options{Text: r.in, Decoder: r.rows.Decoder, MaxRows: r.maxRows, MaxLine: r.source.maxLine, Readers: int(r.source.splits.Load())})
	}
}

// takeQueued consumes a batch that was decoded ahead, or returns nil. Its text counts as read only now, so a
// position's identity does not cover the whole queue.
func (r *reader) takeQueued() *columnar.Batch {
	if r.readRows() < r.maxRows { // its batches are too large
		r.queue.Stop()
	}
	unread := r.buf[r.took:]
	rows := r.queue.Next(r.at.offset, unread)
	if rows == nil {
		return nil
	}
	n := len(rows.Text)
	switch text := rows.Text[:n+1]; { // only at the end of the file may a position be at the end of what was read
	case n < len(unread):
		r.took += n
	case r.accept(text[len(unread):]) == nil:
		r.buf, r.took = append(r.buf[:0], text[n]), 0
	default:
		r.queue.Stop()
		r.startQueue() // without the text; the next read of the file finds what has happened to it
		return nil
	}
	for range rows.Batch.Rows {
		r.at.line++
		r.rows.Lines = append(r.rows.Lines, r.at.line)
	}
	r.at.offset += int64(n)
	r.rows.Bytes = rows.Bytes
	r.originals.borrow(passage{end: rows.Batch.Rows, text: rows.Text, lines: true})
	return rows.Batch
}
