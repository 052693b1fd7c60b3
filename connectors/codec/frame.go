package codec

import "bytes"

// Framer splits the text of a file into rows. File connectors get one from FramerOf.
//
// Its only state between rows is what Head found, so reading can resume at any row boundary once
// Head has seen the start of the file.
type Framer interface {
	// Head reads what precedes the first row, such as a header line, and returns its length. ok is
	// false if it needs more text. whole means that text extends to the end of the file.
	Head(text []byte, whole bool) (n int, ok bool, err error)

	// Line is the fast path: it returns the candidate row in the next line, given with its terminator.
	// If row is nil or does not decode, the caller must use Next.
	Line(line []byte) (row []byte)

	// Next returns the first row in text and the number of bytes consumed. n is 0 if it needs more
	// text, which never happens if whole is set and text is not empty. A nil row with n > 0 is text
	// between rows, such as a blank line.
	//
	// If a multi-line row is malformed or exceeds maxRow bytes, Next returns only its first line, so
	// that a stray quote or brace does not swallow the following rows.
	Next(text []byte, maxRow int, whole bool) (row []byte, n int)

	// Skip returns a function that discards a row longer than maxRow. The function receives the row
	// from its start, in arbitrary chunks, and returns the bytes consumed and whether the row has
	// ended.
	Skip() func(text []byte) (n int, done bool)
}

// FramerOf returns d if it is a Framer, an adapter if it is Framed, and otherwise a line framer.
func FramerOf(d Decoder) Framer {
	switch d := d.(type) {
	case Framer:
		return d
	case Framed:
		return framedLines{framed: d}
	}
	return lineFramer{}
}

// lineFramer treats every line as a row, even an empty one.
type lineFramer struct{}

// Head implements Framer.
func (lineFramer) Head([]byte, bool) (int, bool, error) { return 0, true, nil }

// Line implements Framer.
func (lineFramer) Line(line []byte) (row []byte) { return trimEnd(line) }

// Next implements Framer.
func (lineFramer) Next(text []byte, _ int, whole bool) (row []byte, n int) {
	return firstLine(text, whole)
}

// Skip implements Framer.
func (lineFramer) Skip() func([]byte) (int, bool) { return skipLine }

// firstLine returns the first line without its terminator, and the index of the next line. A file's
// last line needs no terminator.
func firstLine(text []byte, whole bool) (line []byte, n int) {
	if i := bytes.IndexByte(text, '\n'); i >= 0 {
		return trimEnd(text[:i]), i + 1
	}
	if whole && len(text) > 0 {
		return trimEnd(text), len(text)
	}
	return nil, 0
}

// skipLine skips past the next newline.
func skipLine(text []byte) (n int, done bool) {
	if i := bytes.IndexByte(text, '\n'); i >= 0 {
		return i + 1, true
	}
	return len(text), false
}

// blank reports whether a line holds nothing but spaces and tabs.
func blank(line []byte) bool { return len(bytes.Trim(line, " \t\r")) == 0 }

// framedLines adapts a Framed to Framer.
type framedLines struct {
	lineFramer
	framed Framed
}

// Head implements Framer.
func (f framedLines) Head(text []byte, whole bool) (n int, ok bool, err error) {
	if !f.framed.TakesHeader() {
		return 0, true, nil
	}
	line, n := f.Next(text, len(text), whole)
	if n == 0 {
		return 0, false, nil
	}
	return n, true, f.framed.Header(line)
}

// Line implements Framer. Only GoesOn knows whether a row ends with its line.
func (framedLines) Line([]byte) (row []byte) { return nil }

// Next implements Framer.
func (f framedLines) Next(text []byte, maxRow int, whole bool) (row []byte, n int) {
	for open := true; open && n <= maxRow; {
		line, size := firstLine(text[n:], whole)
		if size == 0 {
			if whole {
				break
			}
			return nil, 0
		}
		open = f.framed.GoesOn(n > 0, line)
		n += size
	}
	if n == 0 {
		return nil, 0
	}
	return trimEnd(text[:n]), n
}
