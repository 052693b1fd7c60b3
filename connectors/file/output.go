package file

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/text/bom"
	"github.com/millrace/millrace/internal/vfs"
)

const outputMode fs.FileMode = 0o644

// output is the file of a sink, while it is open.
type output struct {
	*os.File
	size  int64
	inode uint64
}

// openOutput opens or creates the file; a new file's name is made durable too.
func openOutput(path string) (*output, error) {
	f, err := vfs.OpenShared(path, os.O_RDWR|openNow)
	for tries := 0; isMissing(err) && tries < 3; tries++ { // it can be moved away in between
		if f, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE|openNow, outputMode); err != nil {
			break
		}
		if err = errors.Join(f.Close(), syncDir(path)); err == nil {
			f, err = vfs.OpenShared(path, os.O_RDWR|openNow)
		}
	}
	if err != nil {
		return nil, openError(path, err)
	}
	out := &output{File: f}
	if err := out.measure(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return out, nil
}

// openError adds advice to an error from opening an output.
func openError(path string, err error) error {
	advice := ""
	if isMissing(err) {
		advice = fmt.Sprintf(": create the directory first (mkdir -p %s)", filepath.Dir(path))
	} else if errors.Is(err, fs.ErrPermission) {
		advice = ": grant this user write permission, or name another file"
	} else if info, stat := os.Stat(path); stat == nil && info.IsDir() {
		advice = ": name a file in it"
	}
	return fmt.Errorf("open the file to write: %w%s", err, advice)
}

// outage marks a lack of descriptors as transient. It passes, and says nothing about the output.
func outage(err error) error {
	if vfs.OutOfFiles(err) {
		return connectors.Transient(fmt.Errorf("%w; if that lasts, raise the limit on open files (ulimit -n, LimitNOFILE)", err))
	}
	return err
}

// measure updates size.
func (o *output) measure() error {
	info, err := o.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s %w: the sink must find its place in it after a crash; write to a file, or use the sink stdout", o.Name(), errNotRegular)
	}
	o.size, o.inode = info.Size(), inodeOf(info)
	return nil
}

// addition returns the text that a side file adds at an offset: its rows, after the header if
// they begin the output, or after a line end if the output lacks one.
func (o *output) addition(side *os.File, h handle, offset int64) (*io.SectionReader, error) {
	info, err := side.Stat()
	if err != nil {
		return nil, err
	}
	if offset == 0 || h.Compressed && h.Header > 0 && hasOnlyEmptyMembers(o.File, offset) {
		return io.NewSectionReader(side, 0, info.Size()), nil
	}
	rows := io.NewSectionReader(side, h.Header, info.Size()-h.Header)
	if h.Compressed != (compressionOf(o.File) != nil) {
		return nil, fmt.Errorf("of %s and the rows that wait for it, only one is compressed: move the file away, and the sink begins a new one", o.Name())
	} else if h.Compressed { // compressSide has seen to the rest
		return rows, nil
	}
	header, last := make([]byte, h.Header), make([]byte, 1)
	if !readFull(side, header, 0) || !readFull(o, last, offset-1) {
		return nil, fmt.Errorf("%s or %s was truncated while the pipeline wrote to it: %w", o.Name(), side.Name(), connectors.ErrTransient)
	}
	if last[0] != '\n' {
		rows = concat(strings.NewReader("\n"), 1, rows)
	}
	return rows, checkHeader(o.File, header)
}

// continuesWith reports whether the bytes after an offset, if any, could be a copy of text. A copy
// can be incomplete, and a power cut can leave zeros in it.
func (o *output) continuesWith(text *io.SectionReader, offset int64) bool {
	n := min(o.size-offset, text.Size())
	have, want := bufio.NewReader(io.NewSectionReader(o, offset, n)), bufio.NewReader(io.NewSectionReader(text, 0, n))
	for range n {
		h, err := have.ReadByte()
		if w, _ := want.ReadByte(); err != nil || h != w && h != 0 {
			return false
		}
	}
	return true
}

// write writes text at an offset, durably.
func (o *output) write(text *io.SectionReader, offset int64) error {
	_, err := io.CopyBuffer(io.NewOffsetWriter(o, offset), text, make([]byte, min(text.Size()+1, flushBytes)))
	if err == nil {
		err = o.Sync()
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", o.Name(), err)
	}
	return o.measure()
}

// written is the JSON form of an output's identity.
type written struct {
	Inode uint64 `json:"inode"`
	Head  uint64 `json:"head"`
	Tail  uint64 `json:"tail"`
}

// writtenWith returns the identity that the output has once text is appended.
func (o *output) writtenWith(text *io.SectionReader) (*written, error) {
	all := concat(o, o.size, text)
	id, ok := identify(all, all.Size())
	if !ok {
		return nil, fmt.Errorf("%s was truncated while the pipeline wrote to it: %w", o.Name(), connectors.ErrTransient)
	}
	return &written{o.inode, id.head, id.tail}, nil
}

// is reports whether f starts with the recorded bytes. For an empty file it compares the inode.
func (w *written) is(f *os.File, length int64) bool {
	if !(identity{read: length, head: w.Head, tail: w.Tail}).matches(f) {
		return false
	}
	info, err := f.Stat()
	return err == nil && (length > 0 || w.Inode == inodeOf(info))
}

// isOf reports whether f starts with the bytes that the handle describes.
func (h *handle) isOf(f *os.File) bool {
	if h.Written != nil {
		return h.Written.is(f, h.Length)
	}
	last := make([]byte, min(h.Length, 1))
	return readFull(f, last, h.Length-int64(len(last))) && (h.Length == 0 || last[0] == '\n')
}

// checkHeader fails if f begins with another header, since values would stand under wrong names.
// Quotes, case and line ends may differ, as they do once a spreadsheet has saved the file.
func checkHeader(f *os.File, header []byte) error {
	if len(header) == 0 {
		return nil
	}
	start, err := textStart(f, 3*len(header)+64)
	if err != nil {
		return fmt.Errorf("read %s: %w", f.Name(), err)
	}
	start, _, _ = bytes.Cut(start, []byte{0}) // a power cut can leave zeros
	plain := func(text []byte) string { return strings.ToLower(headerNoise.Replace(string(bom.Trim(text)))) }
	// The file can end within the header, if a copy was interrupted.
	if strings.HasPrefix(plain(start)+"\n", plain(header)) || bytes.HasPrefix(header, start) {
		return nil
	}
	line, _, _ := bytes.Cut(start, []byte("\n"))
	return fmt.Errorf("%s begins with the columns %q, but the sink writes %q: move the file away, and the sink begins a new one",
		f.Name(), bytes.TrimSpace(line), bytes.TrimSpace(header))
}

var headerNoise = strings.NewReplacer(`"`, "", "'", "", "\r", "")

// concat returns the first size bytes of a, followed by b.
func concat(a io.ReaderAt, size int64, b *io.SectionReader) *io.SectionReader {
	return io.NewSectionReader(pair{io.NewSectionReader(a, 0, size), b}, 0, size+b.Size())
}

type pair struct{ first, second *io.SectionReader }

func (p pair) ReadAt(b []byte, off int64) (n int, err error) {
	if size := p.first.Size(); off < size {
		if n, err = p.first.ReadAt(b, off); n == len(b) || off+int64(n) < size {
			return n, err
		}
	}
	more, err := p.second.ReadAt(b[n:], off+int64(n)-p.first.Size())
	return n + more, err
}
