package file

import (
	"errors"
	"hash/crc32"
	"io"
	"math/bits"
	"os"
	"slices"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors/internal/readahead"
	"github.com/millrace/millrace/connectors/internal/textform"
)

// textReader reads a file's content as UTF-8 and tracks a position from which reading can resume.
//
// UTF-8 content is read straight into buf. Other content is decoded in pieces, and only piece
// boundaries have known offsets, so a position is a boundary plus a count of decoded bytes.
type textReader struct {
	shrink uint // see shrinkFor

	in *input
	at position // the position of buf[took]; here adds the identity

	buf    []byte // text
	took   int    // consumed bytes of buf
	end    bool   // the last read reached the end of the file
	broken error  // set if the content ended prematurely

	ahead  int64  // content bytes read
	recent []byte // the last endingBytes of those
	digest digest // of those, and of any more that an earlier reader has read
	mtime  int64  // the file's modification time at that read, in microseconds

	queue readahead.Queue // may hold content beyond ahead

	undecoded []byte  // an incomplete character at the end of the last read
	pieces    []piece // of the text from at on
}

// piece is content that was decoded at once.
type piece struct{ content, text int64 } // lengths

// chunkBytes is the size of one read of the file.
const chunkBytes = 256 << 10

// shrinkFor returns how often the chunks and batches of a source's readers are halved. Each open file
// holds a chunk and a batch, which outgrow state_memory's margin beyond 32 files. A table has all its files open, and
// the files of a stream are mostly small if they are many.
func shrinkFor(splits int64) uint { return min(uint(bits.Len64(uint64(max(splits-1, 0)/32))), 4) }

// begin switches to another file. The caller must call seek once the form is known.
func (t *textReader) begin(in *input, at position) {
	t.queue.Stop()
	*t = textReader{shrink: t.shrink, in: in, at: at, digest: at.digest, buf: t.buf[:0], mtime: in.info.ModTime().UnixMicro()}
}

// seek goes to a position in the file.
func (t *textReader) seek(at position) error {
	size := int64(tailBytes) // a pipe keeps no more
	if t.in.file != nil {
		size = endingBytes
		if err := t.digest.extend(t.in, at.offset); err != nil {
			return err
		}
	}
	near := make([]byte, min(at.offset, size))
	if !readFull(t.in, near, at.offset-int64(len(near))) {
		return errReplaced
	}
	t.ahead = at.offset
	t.recent = near
	t.end = false
	t.broken = nil
	t.undecoded, t.pieces = t.undecoded[:0], nil
	t.buf = t.buf[:0]
	t.took = 0
	t.at = at
	if t.in.form.Decoder == nil {
		return nil
	}
	for t.at.skip = 0; int64(len(t.buf)) < at.skip; {
		if more, err := t.Fill(); err != nil || !more {
			return errors.Join(errReplaced, err)
		}
	}
	t.Take(int(at.skip))
	t.at.line = at.line
	return nil
}

func lastOf(b []byte, n int) []byte { return b[len(b)-min(len(b), n):] }

// Take consumes n bytes.
func (t *textReader) Take(n int) { t.takeLines(n, countLines(t.buf[t.took:t.took+n])) }

// takeLines consumes n bytes that contain the given number of newlines.
func (t *textReader) takeLines(n int, lines int64) {
	t.at.line += lines
	t.took += n
	if t.in.form.Decoder == nil {
		t.at.offset += int64(n)
		return
	}
	t.at.skip += int64(n)
	for len(t.pieces) > 0 && t.at.skip >= t.pieces[0].text {
		p := t.pieces[0]
		t.at.skip -= p.text
		t.at.offset += p.content
		t.pieces = t.pieces[1:]
	}
}

// Fill appends more text to buf and reports whether there was any. It asks for at least as much as
// buf holds, so rescanning a long row costs at most twice its length.
func (t *textReader) Fill() (bool, error) {
	t.buf = append(t.buf[:0], t.buf[t.took:]...)
	t.took = 0
	n := len(t.buf)
	if t.in.form.Decoder != nil {
		return t.decode(max(chunkBytes>>t.shrink, n))
	}
	chunk := int64(chunkBytes) >> t.shrink
	if _, plain := t.in.content.(*os.File); plain && t.shrink > 0 { // many files are often tiny
		chunk = min(chunk, max(t.in.info.Size(), t.ahead)+headBytes)
	}
	size := n + max(int(chunk), n)
	t.buf = slices.Grow(t.buf, size-n)[:size]
	got, err := t.read(t.buf[n:])
	t.buf = t.buf[:n+got]
	return got > 0, err
}

// decode implements Fill for content that is not UTF-8.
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
	text, content, _ := t.in.form.Decoder.Transform(t.buf[n:], raw, got == 0) // invalid bytes become U+FFFD
	t.buf = t.buf[:n+text]
	if t.in.form.OnlyCR {
		textform.ReplaceCR(t.buf[n:])
	}
	if text > 0 {
		t.pieces = append(t.pieces, piece{int64(content), int64(text)})
	}
	t.undecoded = append(t.undecoded[:0], raw[content:]...)
	return text > 0 || got > 0, nil
}

// read reads the next content. It returns errReplaced if the bytes read earlier have changed.
func (t *textReader) read(p []byte) (n int, err error) {
	if n = t.queue.Buffered(p, t.ahead); n == 0 {
		n, err = t.in.ReadAt(p, t.ahead)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	t.end, t.broken = n == 0 && err != nil, nil
	if c, ok := t.in.content.(*decompressor); ok && t.end {
		t.broken = c.damage()
	}
	if err := t.accept(p[:n]); err != nil {
		return 0, err
	}
	return n, nil
}

// accept counts the next content as read, unless the bytes read earlier have changed.
func (t *textReader) accept(p []byte) error {
	if f, ok := t.in.content.(*os.File); ok {
		if err := t.compare(f); err != nil {
			return err
		}
	}
	t.in.learn(p, t.ahead)
	if t.in.file != nil {
		t.digest.add(p, t.ahead)
	}
	t.ahead += int64(len(p))
	t.recent = append(t.recent, lastOf(p, endingBytes)...)
	t.recent = append(t.recent[:0], lastOf(t.recent, endingBytes)...)
	return nil
}

// compare checks that the file still contains the previous read's tail, to detect truncation and
// rewriting. It runs after each read, so bytes of a rewritten file are never used.
func (t *textReader) compare(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var now [tailBytes]byte
	tail := lastOf(t.recent, tailBytes)
	same := now[:len(tail)]
	if info.Size() < t.ahead || !readFull(f, same, t.ahead-int64(len(same))) || string(same) != string(tail) {
		return errReplaced
	}
	t.mtime = info.ModTime().UnixMicro()
	return nil
}

// here returns the current position, with an identity that includes the bytes read ahead.
func (t *textReader) here() position {
	p := t.at
	p.byName, p.file = false, t.identity()
	p.digest = t.digest
	p.digest.ending = crc32.ChecksumIEEE(lastOf(t.recent, int(endingLength(t.ahead))))
	return p
}

func (t *textReader) identity() identity {
	id := identity{read: t.ahead, inode: inodeOf(t.in.info), birthTime: t.in.birthTime, mtime: t.mtime}
	if pipe, ok := t.in.content.(*pipe); ok {
		id.inode = pipe.id
	}
	id.head = xxh3.Hash(t.in.head[:min(t.ahead, int64(len(t.in.head)))])
	id.tail = xxh3.Hash(lastOf(t.recent, tailBytes))
	return id
}
