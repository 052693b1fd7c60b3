package file

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/internal/contract/connector"
)

// tryLines decodes lines for as long as each is a row, and reports whether the batch is full.
func (r *reader) tryLines() (full bool) {
	first, unread := len(r.rows.Lines), r.buf[r.took:]
	n, lines := r.rows.DecodeLines(unread, r.at.line+1, r.readRows())
	r.takeLines(n, lines)
	full = r.rows.Found() >= r.readRows()
	p := passage{first: first, end: len(r.rows.Lines), text: unread[:n], lines: true}
	if full {
		r.originals.borrow(p)
	} else {
		r.originals.copy(p)
	}
	return full
}

// line consumes the next row and returns its text and first line number. ok is false if no complete
// row is available. An oversized row may be truncated, but is still longer than maxLine.
func (r *reader) line() (text []byte, number int64, ok bool, err error) {
	if r.in == nil || r.over {
		return nil, 0, false, nil
	}
	if !r.headRead {
		if err := r.readHead(); err != nil || !r.headRead {
			return nil, 0, false, err
		}
	}
	for !r.over {
		number = r.at.line + 1
		row, n, err := r.rows.Next(r)
		if err != nil || n == 0 {
			return row, number, row != nil && err == nil, err
		}
		unread, whole := r.Unread()
		if row != nil && whole && n == len(unread) && unread[n-1] != '\n' {
			r.leaveCut(unread)
		}
		isNew := row != nil
		if isNew && r.at.cut > 0 {
			if isNew, err = r.hasGrown(unread[:n]); err != nil {
				return nil, 0, false, err
			}
		}
		r.Take(n)
		if isNew {
			return row, number, true, nil
		}
	}
	return nil, 0, false, nil
}

// Unread implements textrows.Text.
func (r *reader) Unread() (text []byte, whole bool) { return r.buf[r.took:], r.whole() }

// whole reports whether buf holds the final text, so that an unterminated last line is a row. In a
// growing file that line is incomplete.
func (r *reader) whole() bool {
	return r.end && (!r.source.follow || r.last) && r.broken == nil
}

// leaveCut records that the line being read is the last and is unterminated. The position stays
// before it, so that the next run can check whether the line has grown.
func (r *reader) leaveCut(line []byte) {
	at := r.here()
	at.cut = int64(len(bytes.TrimRight(line, "\r\n")))
	r.over, r.final = true, at.bytes()
}

// hasGrown reports whether a line that was read while it was unterminated has become longer. Its first part has then
// counted as a row of its own, which needs the user's consent. A part of a JSON object was only an error row.
func (r *reader) hasGrown(line []byte) (bool, error) {
	grown := int64(len(bytes.TrimRight(line, "\r\n"))) != r.at.cut
	if grown && !r.source.isJSON && !r.finding && !connector.AcceptsGap(r.source.env) {
		return false, connector.Rewritten(r.source.env, fmt.Sprintf("line %d was read before it was finished, so its row would count twice", r.at.line+1),
			"to keep that row and add the complete one, run once with --accept-gap; for a file that is still being written, set follow: true")
	}
	r.at.cut = 0
	return grown, nil
}

// readHead detects the encoding, reads any header and seeks to the position. If a followed file has
// no complete header yet, headRead stays false.
func (r *reader) readHead() error {
	formKnown, err := r.in.detectForm(r.source.follow, r.source.encoding)
	if err != nil || !formKnown {
		r.end = r.source.follow // there is nothing to read now
		return err
	}
	to := r.at
	if err := r.readHeadAndSeek(to); err != nil {
		r.at = to
		return err
	}
	return nil
}

func (r *reader) readHeadAndSeek(to position) error {
	if err := r.seek(position{offset: int64(r.in.form.Mark), past: to.past}); err != nil {
		return err
	}
	for {
		text := r.buf[r.took:]
		if r.source.follow { // the last line may be incomplete
			text = text[:bytes.LastIndexByte(text, '\n')+1]
		}
		n, ok, err := r.head(text, r.whole())
		if err != nil {
			return err
		}
		if ok {
			r.Take(n)
			if to.offset > r.at.offset || to.offset == r.at.offset && (to.skip > r.at.skip || to.cut > 0) {
				if err := r.seek(r.lineStart(to)); err != nil {
					return err
				}
			}
			if r.took == len(r.buf) { // read ahead, so that the identity differs from the next file's
				if _, err := r.Fill(); err != nil {
					return err
				}
			}
			r.headRead = true
			r.startQueue()
			return nil
		}
		if r.end {
			r.at = to
			return nil
		}
		if len(r.buf)-r.took > textform.MaxHeadBytes {
			return textform.ErrLongHead
		}
		if _, err := r.Fill(); err != nil {
			return err
		}
	}
}

// head is Framer.Head. If folders name columns, it first chooses the decoder for the columns that this file has.
func (r *reader) head(text []byte, whole bool) (n int, ok bool, err error) {
	if r.folders != nil {
		d, err := r.folders.Decoder(text, whole)
		if err != nil || d == nil {
			return 0, false, err
		}
		r.rows.Use(d)
	}
	return r.rows.Framer.Head(text, whole)
}

// lineStart moves a position without an identity at the end of an unterminated line to the start of that line.
func (r *reader) lineStart(at position) position {
	if !at.byName || r.in.form.Decoder != nil {
		return at
	}
	before := make([]byte, min(at.offset, int64(r.source.maxLine)))
	if !readFull(r.in, before, at.offset-int64(len(before))) {
		return at
	}
	if cut := len(before) - 1 - bytes.LastIndexByte(before, '\n'); cut < len(before) {
		at.offset -= int64(cut)
		at.cut = int64(cut)
	}
	return at
}

func countLines(text []byte) int64 { return int64(bytes.Count(text, []byte{'\n'})) }

// reportBroken emits an error row for truncated or corrupt compressed data. The position stays
// before it, so that reading can resume once the file is repaired.
func (r *reader) reportBroken() {
	growing := r.source.follow && !r.last && errors.Is(r.broken, errTruncated)
	if r.in == nil || r.broken == nil || r.over || growing {
		return
	}
	r.over, r.final = true, r.here().bytes()
	r.rows.Fail(r.buf[r.took:], r.at.line+1, r.broken)
}
