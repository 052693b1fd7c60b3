// Package textrows cuts text into rows and decodes them, for local files and the objects of a store alike.
// Its callers fetch the text and keep the position.
package textrows

import (
	"bytes"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/textform"
)

// keptBytes is how much of an oversized row its error holds.
const keptBytes = 1024

// Text is a buffer of UTF-8.
type Text interface {
	// Unread returns the text that has not been taken. whole means that no more will follow.
	Unread() (text []byte, whole bool)
	// Take consumes n bytes.
	Take(n int)
	// Fill appends to the unread text, and reports whether there was more.
	Fill() (bool, error)
}

// Cutter collects one batch of rows at a time in its Decoder.
type Cutter struct {
	Decoder codec.Decoder
	Framer  codec.Framer
	MaxLine int // in bytes
	// Decoded, if set, gets the text of the rows in [first, end) that Decode has added.
	Decoded func(first, end int, text []byte)
	// SingleLine is set if the last row was one line, so that DecodeLines is worth a try.
	SingleLine bool

	// The batch so far:
	Lines  []int64                  // where each row begins, from 1
	Errors []connectors.DecodeError // with lines as offsets
	Bytes  int                      // of the rows and errors
}

// Use sets the decoder and its framer.
func (c *Cutter) Use(d codec.Decoder) { c.Decoder, c.Framer = d, codec.FramerOf(d) }

// Reset begins a batch. The caller has flushed the decoder.
func (c *Cutter) Reset() {
	c.Lines, c.Errors = c.Lines[:0], c.Errors[:0]
	c.Bytes = 0
}

// Found returns the number of rows and errors in the batch.
func (c *Cutter) Found() int { return len(c.Lines) + len(c.Errors) }

// DecodeLines decodes the lines of text for as long as each is a row, and Found is below maxRows. In most files every
// line is a row, so this saves searching for the row's end. It returns the bytes and lines for the caller to consume.
func (c *Cutter) DecodeLines(text []byte, firstLine int64, maxRows int) (n int, lines int64) {
	for c.Found() < maxRows {
		size := bytes.IndexByte(text[n:], '\n') + 1
		if size == 0 || size > c.MaxLine {
			break
		}
		row := c.Framer.Line(text[n : n+size])
		if row == nil || c.Decoder.Decode(row) != nil {
			break
		}
		c.number(firstLine + lines)
		c.Bytes += len(row)
		n += size
		lines++
	}
	return n, lines
}

// Next returns the next row, or nil for text between rows, and the number of bytes for the caller to take.
// It returns neither if no complete row is available.
//
// Next itself consumes an oversized row whose end is not in the buffer, and returns more than MaxLine bytes of it.
func (c *Cutter) Next(t Text) (row []byte, n int, err error) {
	for {
		unread, whole := t.Unread()
		if row, n = c.Framer.Next(unread, c.MaxLine, whole); n > 0 {
			return row, n, nil
		}
		if len(unread) > c.MaxLine {
			row = bytes.Clone(unread[:c.MaxLine+1])
			return row, 0, c.skip(t)
		}
		more, err := t.Fill()
		if _, whole = t.Unread(); err != nil || !more && (len(unread) == 0 || !whole) {
			return nil, 0, err
		}
	}
}

// Decode adds a row, or the rows of an envelope, to the batch or its errors. The text begins in the given line,
// and lastEnded is the last line whose end has been taken.
func (c *Cutter) Decode(text []byte, line, lastEnded int64) {
	c.Bytes += len(text)
	c.SingleLine = false
	switch unpacker, unpacks := c.Decoder.(codec.Unpacker); {
	case len(text) > c.MaxLine:
		c.Fail(text, line, textform.Hint(text, fmt.Errorf("the row has more than %d bytes (max_line)", c.MaxLine)))
	case unpacks:
		c.unpack(unpacker, text, line)
	default:
		c.SingleLine = c.decodeRow(text, line) && lastEnded == line
	}
}

// Fail adds an error row.
func (c *Cutter) Fail(text []byte, line int64, err error) {
	if len(text) > c.MaxLine {
		text = text[:min(len(text), keptBytes)]
	}
	c.Errors = append(c.Errors, connectors.DecodeError{Offset: line, Raw: append([]byte(nil), text...), Err: err})
}

func (c *Cutter) unpack(unpacker codec.Unpacker, text []byte, line int64) {
	rows, err := unpacker.Unpack(text)
	if err != nil {
		c.Fail(text, line, textform.Hint(text, err))
		return
	}
	for row := range rows {
		c.decodeRow(row, line)
	}
}

// decodeRow adds a row to the batch, or else to the errors, and reports which.
func (c *Cutter) decodeRow(text []byte, line int64) (ok bool) {
	if err := c.Decoder.Decode(text); err != nil {
		c.Fail(text, line, textform.Hint(text, err))
		return false
	}
	first := len(c.Lines)
	c.number(line)
	if c.Decoded != nil {
		c.Decoded(first, len(c.Lines), text)
	}
	return true
}

// number gives the rows that were just decoded their line. A table's change is up to two rows.
func (c *Cutter) number(line int64) {
	for rows := c.Decoder.Rows(); len(c.Lines) < rows; {
		c.Lines = append(c.Lines, line)
	}
}

// skip discards an oversized row.
func (c *Cutter) skip(t Text) error {
	over := c.Framer.Skip()
	for {
		unread, _ := t.Unread()
		n, done := over(unread)
		t.Take(n)
		if done {
			return nil
		}
		if more, err := t.Fill(); err != nil || !more {
			return err
		}
	}
}
