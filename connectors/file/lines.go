package file

import (
	"bytes"
	"errors"

	"github.com/millrace/millrace/connectors/internal/textform"
)

// tryLines decodes lines for as long as each is a row, and reports whether the batch is full.
func (r *reader) tryLines() (full bool) {
	first, from := len(r.pos.Offset), r.took
	for !full && r.tryLine() {
		full = r.found() >= r.maxRows
	}
	p := passage{first: first, end: len(r.pos.Offset), text: r.buf[from:r.took], lines: true}
	if full {
		r.originals.borrow(p)
	} else {
		r.originals.copy(p)
	}
	return full
}

// tryLine tries to decode the next line as a row, and consumes nothing if that fails. In most files
// every line is a row, so this saves searching for the row's end.
func (r *reader) tryLine() bool {
	n := bytes.IndexByte(r.buf[r.took:], '\n') + 1
	if n == 0 || n > r.source.maxLine {
		return false
	}
	row := r.framer.Line(r.buf[r.took : r.took+n])
	if row == nil || r.decoder.Decode(row) != nil {
		return false
	}
	r.number(r.at.line + 1)
	r.rowBytes += len(row)
	r.takeLines(n, 1)
	return true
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
	for {
		unread, whole := r.buf[r.took:], r.whole()
		number = r.at.line + 1
		row, n := r.framer.Next(unread, r.source.maxLine, whole)
		if row != nil {
			if whole && n == len(unread) && unread[n-1] != '\n' {
				r.leaveCut(unread)
			}
			if r.at.cut == 0 || !r.wasRead(unread[:n]) {
				r.take(n)
				return row, number, true, nil
			}
		}
		r.take(n)
		switch {
		case r.over:
			return nil, 0, false, nil
		case n > 0:
			continue
		case len(unread) > r.source.maxLine:
			text, err = r.skip()
			return text, number, err == nil, err
		}
		if more, err := r.fill(); err != nil || !more && (len(unread) == 0 || !r.whole()) {
			return nil, 0, false, err
		}
	}
}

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

// wasRead reports whether this row was already read while its line was unterminated.
func (r *reader) wasRead(line []byte) bool {
	cut := r.at.cut
	r.at.cut = 0
	if int64(len(bytes.TrimRight(line, "\r\n"))) == cut {
		return true
	}
	r.source.logger.Warn("the last line of the file was read before it was finished; reading the complete line again", "file", r.in.path, "line", r.at.line+1)
	return false
}

// skip discards an oversized row and returns its beginning.
func (r *reader) skip() ([]byte, error) {
	head := append([]byte(nil), r.buf[r.took:r.took+r.source.maxLine+1]...)
	over := r.framer.Skip()
	for {
		n, done := over(r.buf[r.took:])
		r.take(n)
		if done {
			return head, nil
		}
		if more, err := r.fill(); err != nil || !more {
			return head, err
		}
	}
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
		n, ok, err := r.framer.Head(text, r.whole())
		if err != nil {
			return err
		}
		if ok {
			r.take(n)
			if to.offset > r.at.offset || to.offset == r.at.offset && (to.skip > r.at.skip || to.cut > 0) {
				if err := r.seek(r.lineStart(to)); err != nil {
					return err
				}
			}
			if r.took == len(r.buf) { // read ahead, so that the identity differs from the next file's
				if _, err := r.fill(); err != nil {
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
		if _, err := r.fill(); err != nil {
			return err
		}
	}
}

// lineStart moves a legacy position at the end of an unterminated line to the start of that line.
func (r *reader) lineStart(at position) position {
	if !at.old || r.in.form.Decoder != nil {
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
	r.fail(r.buf[r.took:], r.at.line+1, r.broken)
}
