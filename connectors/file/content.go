package file

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/text/encoding"
)

// content is the bytes of a file, unpacked, by their offset.
type content interface {
	// ReadAt is that of io.ReaderAt, with two differences: less than asked for without an
	// error means that more may come later, and io.EOF that there is no more now.
	io.ReaderAt
	Close() error
}

// input is a file that is open for reading.
type input struct {
	content
	path      string
	file      *os.File    // nil if it cannot be read twice
	info      os.FileInfo // of the file, when it was opened
	birthTime int64       // when the file was created, microseconds; 0 if that is not known
	form      form
	head      []byte // the first bytes of the content, up to headBytes
	formKnown bool   // form is known

	limit int64 // where a replay ends in the content; 0: no limit
}

var (
	errNotRegular = errors.New("is not a regular file")
	errTruncated  = errors.New("the file is not whole")
	// errReplaced says that an open file no longer has what was read of it.
	errReplaced = errors.New("the file was cut, or written again")
)

// openInput opens a regular file; errNotRegular says that it is something else.
func openInput(path string) (*input, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|openNow, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s %w", path, errNotRegular)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	in := &input{content: f, path: path, file: f, info: info, birthTime: birthTime(f)}
	in.decompress()
	return in, nil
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

// decompress has the content unpacked if the file's first bytes say that it is compressed.
func (in *input) decompress() {
	var head [16]byte
	n, _ := in.file.ReadAt(head[:], 0)
	if p := compressionOf(head[:n]); p != nil {
		in.content = &decompressor{file: in.file, compression: p}
	}
}

// detectForm finds out how the content is text. It returns false while there is too little.
func (in *input) detectForm(follow bool, declared encoding.Encoding) (bool, error) {
	if in.formKnown {
		return true, nil
	}
	if _, plain := in.content.(*os.File); plain {
		in.decompress() // an empty file may have been filled meanwhile
	}
	head := make([]byte, lineSearch)
	n, err := in.begin(head)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	head = head[:n]
	whole := errors.Is(err, io.EOF) && !follow
	if !whole && undecided(head) {
		return false, nil
	}
	if err := checkText(head); err != nil {
		return false, err
	}
	in.form, in.formKnown = formOf(head, whole, declared)
	in.head = append([]byte(nil), head[:min(n, headBytes)]...)
	return in.formKnown, nil
}

// begin reads the first bytes: few if they tell enough.
func (in *input) begin(head []byte) (n int, err error) {
	for n < len(head) && err == nil {
		var got int
		got, err = in.ReadAt(head[n:min(len(head), n+headBytes)], int64(n))
		n += got
		if got == 0 || bytes.IndexByte(head[:n], '\n') >= 0 {
			break
		}
	}
	return n, err
}

// learn adds content from off on to head, which a file that grows may lack.
func (in *input) learn(p []byte, off int64) {
	known := int64(len(in.head))
	if known < headBytes && off <= known && off+int64(len(p)) > known {
		in.head = append(in.head, p[known-off:min(int64(len(p)), headBytes-off)]...)
	}
}

// decompressor unpacks a file from its beginning on. To go back it begins again.
type decompressor struct {
	file *os.File
	*compression
	from    io.ReadCloser // nil: not begun
	at      int64         // how much was unpacked
	size    int64         // of the file when that began
	err     error         // what ended it
	took    time.Duration // how long it took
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
	p.size, p.at, p.err, p.took = info.Size(), 0, nil, 0
	from, err := p.decompress(io.NewSectionReader(p.file, 0, 1<<62))
	if err != nil {
		p.end(err)
		from = io.NopCloser(eof{})
	}
	p.from = from
	return nil
}

func (p *decompressor) end(err error) {
	if err != nil {
		p.err, p.endedAt = err, time.Now()
	}
}

// grown says that the file has more since its end was reached, and that it is time to
// unpack it again: that begins at its beginning, and may take a tenth of the time.
func (p *decompressor) grown() bool {
	if p.err == nil || time.Since(p.endedAt) < 10*p.took {
		return false
	}
	info, err := p.file.Stat()
	return err == nil && info.Size() != p.size
}

// damage is why the content ended before its end; nil if it did not.
func (p *decompressor) damage() error {
	if p.err == nil || errors.Is(p.err, io.EOF) {
		return nil
	}
	if errors.Is(p.err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: the %s data stops before its end; replace the file and run again", errTruncated, p.name)
	}
	return fmt.Errorf("the %s file is damaged behind byte %d of its text: %w", p.name, p.at, p.err)
}

func (p *decompressor) close() {
	if p.from != nil {
		_ = p.from.Close() // it only reads
		p.from = nil
	}
}

// Close implements content.
func (p *decompressor) Close() error {
	p.close()
	return p.file.Close()
}

type eof struct{}

func (eof) Read([]byte) (int, error) { return 0, io.EOF }
