package file

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/text/encoding"

	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/internal/vfs"
)

// content gives random access to a file's decompressed bytes.
type content interface {
	// ReadAt differs from io.ReaderAt in two ways: a short read without an error means that more may
	// arrive, and io.EOF only means that there is no more yet.
	io.ReaderAt
}

// input is a file that is open for reading.
type input struct {
	content
	path       string
	file       *os.File    // nil if it cannot be read twice
	descriptor *descriptor // of file; nil after Close
	info       os.FileInfo // of the file, when it was opened
	birthTime  int64       // creation time in microseconds; 0 if unknown
	form       textform.Form
	head       []byte // the first bytes of the content, up to headBytes
	formKnown  bool   // form has been detected

	limit int64 // where a replay ends in the content; 0: no limit
}

var (
	errNotRegular = errors.New("is not a regular file")
	errTruncated  = errors.New("the file is truncated")
	// errReplaced means that an open file no longer contains the bytes already read.
	errReplaced = errors.New("the file was truncated or rewritten")
)

// openInput opens a regular file, or returns errNotRegular.
func openInput(path string) (*input, error) {
	f, err := vfs.OpenShared(path, os.O_RDONLY|openNow) // its writer may rotate it
	if err != nil {
		return nil, err
	}
	return newInput(path, descriptors.add(f))
}

// newInput takes over one use of a descriptor, also if it fails.
func newInput(path string, d *descriptor) (*input, error) {
	info, err := d.file.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s %w", path, errNotRegular)
	}
	if err != nil {
		descriptors.release(d)
		return nil, err
	}
	in := &input{content: d.file, path: path, file: d.file, descriptor: d, info: info, birthTime: birthTime(d.file)}
	in.decompress()
	return in, nil
}

// Close closes the file, unless it is kept or another input shares it. A pipe stays open for the next reader.
func (in *input) Close() error {
	if p, ok := in.content.(*decompressor); ok {
		p.close()
	}
	if in.descriptor != nil {
		descriptors.release(in.descriptor)
		in.descriptor = nil
	}
	return nil
}

// ReadAt implements content, up to the limit.
func (in *input) ReadAt(p []byte, off int64) (int, error) {
	if in.limit > 0 {
		if off >= in.limit {
			return 0, io.EOF
		}
		p = p[:min(int64(len(p)), in.limit-off)]
	}
	return in.content.ReadAt(p, off)
}

// decompress installs a decompressor if the file starts with a known magic number.
func (in *input) decompress() {
	if p := compressionOf(in.file); p != nil {
		in.content = &decompressor{file: in.file, Compression: p}
	}
}

// detectForm detects the encoding and line endings. It returns false if it needs more bytes.
func (in *input) detectForm(follow bool, declared encoding.Encoding) (bool, error) {
	if in.formKnown {
		return true, nil
	}
	if _, plain := in.content.(*os.File); plain {
		in.decompress() // an empty file may have been filled meanwhile
	}
	head, err := in.firstLine()
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	whole := errors.Is(err, io.EOF) && !follow
	if !whole && textform.Undecided(head) {
		return false, nil
	}
	if in.form, in.formKnown, err = textform.Of(head, whole, declared); err != nil {
		return false, err
	}
	in.head = append([]byte(nil), head[:min(len(head), headBytes)]...)
	return in.formKnown, nil
}

// firstLine returns the start of the content: up to textform.LineSearch bytes, or fewer that hold a newline.
func (in *input) firstLine() (head []byte, err error) {
	for len(head) < textform.LineSearch && err == nil {
		n, got := len(head), 0
		head = slices.Grow(head, headBytes)
		got, err = in.ReadAt(head[n:min(textform.LineSearch, n+headBytes)], int64(n))
		head = head[:n+got]
		if got == 0 || bytes.IndexByte(head[n:], '\n') >= 0 {
			break
		}
	}
	return head, err
}

// learn extends head with the bytes p at off, since a growing file may have been too short.
func (in *input) learn(p []byte, off int64) {
	known := int64(len(in.head))
	if known < headBytes && off <= known && off+int64(len(p)) > known {
		in.head = append(in.head, p[known-off:min(int64(len(p)), headBytes-off)]...)
	}
}

// decompressor decompresses a file sequentially. Seeking backwards restarts it.
type decompressor struct {
	file *os.File
	*textform.Compression
	from    io.ReadCloser // nil before the first read
	at      int64         // decompressed bytes so far
	size    int64         // file size at the start of this pass
	err     error         // why this pass ended
	took    time.Duration // time spent on this pass
	endedAt time.Time
}

// ReadAt implements content.
func (p *decompressor) ReadAt(b []byte, off int64) (n int, err error) {
	if p.from == nil || off < p.at || p.grown() {
		if err := p.begin(); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	if skip := off - p.at; skip > 0 && p.err == nil {
		n, err := io.CopyN(io.Discard, p.from, skip)
		p.at += n
		p.end(err)
	}
	if p.at < off {
		return 0, errReplaced
	}
	for n < len(b) && p.err == nil {
		got, err := p.from.Read(b[n:])
		n += got
		p.at += int64(got)
		p.end(err)
	}
	p.took += time.Since(began)
	if n == len(b) {
		return n, nil
	}
	return n, io.EOF
}

func (p *decompressor) begin() error {
	p.close()
	info, err := p.file.Stat()
	if err != nil {
		return err
	}
	p.size = info.Size()
	p.at = 0
	p.err = nil
	p.took = 0
	from, err := p.Decompress(io.NewSectionReader(p.file, 0, 1<<62))
	if err != nil {
		p.end(err)
		from = io.NopCloser(bytes.NewReader(nil))
	}
	p.from = from
	return nil
}

func (p *decompressor) end(err error) {
	if err != nil {
		p.err, p.endedAt = err, time.Now()
	}
}

// grown reports whether the file has changed size since the last pass ended and another pass is
// due. Each pass starts over, so passes are limited to a tenth of the time.
func (p *decompressor) grown() bool {
	if p.err == nil || time.Since(p.endedAt) < 10*p.took {
		return false
	}
	info, err := p.file.Stat()
	return err == nil && info.Size() != p.size
}

// damage returns an error if the compressed data is truncated or corrupt.
func (p *decompressor) damage() error {
	if p.err == nil || errors.Is(p.err, io.EOF) {
		return nil
	}
	if errors.Is(p.err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: the %s data ends early; replace the file and run again", errTruncated, p.Name)
	}
	return fmt.Errorf("the %s file is damaged after byte %d of its text: %w", p.Name, p.at, p.err)
}

func (p *decompressor) close() {
	if p.from != nil {
		_ = p.from.Close() // it only reads
		p.from = nil
	}
}
