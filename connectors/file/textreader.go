package file

import (
	"errors"
	"io"
	"os"
	"slices"
	"unicode/utf8"

	"github.com/zeebo/xxh3"
)

// textReader reads a file's content as text in UTF-8, and knows for every place in the
// text the place in the content, from which reading can go on.
//
// Content that is UTF-8 is read straight into buf. Other content is decoded in pieces,
// and only their borders are places in the content: a position is the last border and the
// bytes of text behind it.
type textReader struct {
	in *input
	at position // where buf[took] is; position adds what tells the file from others

	buf    []byte // text
	took   int    // how much of buf is taken
	end    bool   // the last read reached the end of the file
	broken error  // why that is not the end of the content; nil if it is

	ahead  int64  // how much of the content was read
	recent []byte // the last of that, up to tailBytes
	mtime  int64  // of the file then, microseconds

	undecoded []byte  // the last of the content that was read: a part of a character
	pieces    []piece // of the text from at on
}

// piece is content that was decoded at once.
type piece struct{ content, text int64 } // lengths

// chunkBytes is the size of one read of the file.
const chunkBytes = 256 << 10

// begin reads another file from at on; seek has to follow once it is told how it is text.
func (t *textReader) begin(in *input, at position) {
	*t = textReader{in: in, at: at, buf: t.buf[:0], mtime: in.info.ModTime().UnixMicro()}
}

// seek goes to a position in the file.
func (t *textReader) seek(at position) error {
	near := make([]byte, min(at.offset, tailBytes))
	if !readFull(t.in, near, at.offset-int64(len(near))) {
		return errReplaced
	}
	t.ahead, t.recent, t.end, t.broken = at.offset, near, false, nil
	t.undecoded, t.pieces = t.undecoded[:0], nil
	t.buf, t.took, t.at = t.buf[:0], 0, at
	if t.in.form.decoder == nil {
		return nil
	}
	for t.at.skip = 0; int64(len(t.buf)) < at.skip; {
		if more, err := t.fill(); err != nil || !more {
			return errors.Join(errReplaced, err)
		}
	}
	t.take(int(at.skip))
	t.at.line = at.line
	return nil
}

func lastOf(b []byte, n int) []byte { return b[len(b)-min(len(b), n):] }

// take moves the position behind the next n bytes.
func (t *textReader) take(n int) { t.takeLines(n, countLines(t.buf[t.took:t.took+n])) }

// takeLines is take for bytes with so many line ends.
func (t *textReader) takeLines(n int, lines int64) {
	t.at.line += lines
	t.took += n
	if t.in.form.decoder == nil {
		t.at.offset += int64(n)
		return
	}
	t.at.skip += int64(n)
	for len(t.pieces) > 0 && t.at.skip >= t.pieces[0].text {
		p := t.pieces[0]
		t.at.skip, t.at.offset, t.pieces = t.at.skip-p.text, t.at.offset+p.content, t.pieces[1:]
	}
}

// fill reads more text behind buf; false means that there is no more now. Each time it
// reads at least as much as it holds, so that looking again for the end of a long row
// costs no more than twice its length.
func (t *textReader) fill() (bool, error) {
	t.buf = append(t.buf[:0], t.buf[t.took:]...)
	t.took = 0
	n := len(t.buf)
	if t.in.form.decoder != nil {
		return t.decode(max(chunkBytes, n))
	}
	size := n + max(chunkBytes, n)
	t.buf = slices.Grow(t.buf, size-n)[:size]
	got, err := t.read(t.buf[n:])
	t.buf = t.buf[:n+got]
	return got > 0, err
}

// decode is fill for content that is not UTF-8.
func (t *textReader) decode(size int) (bool, error) {
	rest := len(t.undecoded)
	raw := append(t.undecoded, make([]byte, size)...)
	got, err := t.read(raw[rest:])
	if err != nil {
		return false, err
	}
	raw = raw[:rest+got]
	n := len(t.buf)
	t.buf = append(t.buf, make([]byte, utf8.UTFMax*(len(raw)+1))...)
	text, content, _ := t.in.form.decoder.Transform(t.buf[n:], raw, got == 0) // what is no character becomes U+FFFD
	t.buf = t.buf[:n+text]
	if t.in.form.onlyCR {
		replaceCR(t.buf[n:])
	}
	if text > 0 {
		t.pieces = append(t.pieces, piece{int64(content), int64(text)})
	}
	t.undecoded = append(t.undecoded[:0], raw[content:]...)
	return text > 0 || got > 0, nil
}

func replaceCR(text []byte) {
	for i, c := range text {
		if c == '\r' {
			text[i] = '\n'
		}
	}
}

// read reads content behind what was read. errReplaced says that the file no longer has
// that.
func (t *textReader) read(p []byte) (int, error) {
	n, err := t.in.ReadAt(p, t.ahead)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	t.end, t.broken = n == 0 && err != nil, nil
	switch c := t.in.content.(type) {
	case *os.File:
		if err := t.compare(c); err != nil {
			return 0, err
		}
	case *decompressor:
		if t.end {
			t.broken = c.damage()
		}
	}
	t.in.learn(p[:n], t.ahead)
	t.ahead += int64(n)
	t.recent = append(t.recent, lastOf(p[:n], tailBytes)...)
	t.recent = append(t.recent[:0], lastOf(t.recent, tailBytes)...)
	return n, nil
}

// compare looks whether the file still has what was read last: somebody may have cut it
// and written to it again. It comes after a read, so what was read is of the old file or
// is not used.
func (t *textReader) compare(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var now [tailBytes]byte
	same := now[:len(t.recent)]
	if info.Size() < t.ahead || !readFull(f, same, t.ahead-int64(len(same))) || string(same) != string(t.recent) {
		return errReplaced
	}
	t.mtime = info.ModTime().UnixMicro()
	return nil
}

// here is the position with what tells the file from others: all that was read of it, also
// ahead of the position.
func (t *textReader) here() position {
	p := t.at
	p.old, p.file = false, t.identity()
	return p
}

func (t *textReader) identity() identity {
	id := identity{read: t.ahead, inode: inodeOf(t.in.info), birthTime: t.in.birthTime, mtime: t.mtime}
	if pipe, ok := t.in.content.(*pipe); ok {
		id.inode = pipe.id
	}
	id.head = xxh3.Hash(t.in.head[:min(t.ahead, int64(len(t.in.head)))])
	id.tail = xxh3.Hash(t.recent)
	return id
}
