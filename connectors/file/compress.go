package file

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/textform"
)

// packer is what a sink keeps for compressing.
type packer struct {
	compressor textform.Compressor // nil until it is needed

	// The last output that was decompressed to its end, and the last byte of its text:
	inode uint64
	size  int64
	last  string
}

// compressionOf returns the compression that a file begins with, or nil.
func compressionOf(f *os.File) *textform.Compression {
	var head [16]byte
	n, _ := f.ReadAt(head[:], 0)
	return textform.CompressionOf(head[:n])
}

// textStart returns up to n bytes from the start of a file's text. A compressed file may end within them.
func textStart(f *os.File, n int) ([]byte, error) {
	var text io.Reader = io.NewSectionReader(f, 0, math.MaxInt64)
	c := compressionOf(f)
	if c == nil {
		return io.ReadAll(io.LimitReader(text, int64(n)))
	}
	plain, err := c.Decompress(text)
	if err != nil {
		return nil, nil // checkCompression judges damage
	}
	defer plain.Close()
	start, _ := io.ReadAll(io.LimitReader(plain, int64(n)))
	return start, nil
}

// hasOnlyEmptyMembers reports whether a file's first size bytes decompress to no text. A replaced worker can
// leave such a file between its successor's Prepare and Commit.
func hasOnlyEmptyMembers(f *os.File, size int64) bool {
	c := compressionOf(f)
	if c == nil {
		return false
	}
	plain, err := c.Decompress(io.NewSectionReader(f, 0, size))
	if err != nil {
		return false
	}
	defer plain.Close()
	_, err = io.ReadFull(plain, make([]byte, 1))
	return err == io.EOF
}

// checkCompression reports whether rows for the output must be compressed. If so, last is the last byte of its text, if it has any.
//
// Nothing behind a damaged member can be read, so it decompresses whatever the last epoch does not vouch for.
func (s *sink) checkCompression(out *output) (compressed bool, last string, err error) {
	switch c := compressionOf(out.File); {
	case out.size == 0:
		return s.compression != nil, "", nil
	case c == nil:
		return false, "", nil
	case c != s.compression:
		return false, "", fmt.Errorf("%s is compressed with %s, which the sink does not write under that name: move the file away", s.path, c.Name)
	case s.packer.inode == out.inode && s.packer.size == out.size:
		return true, s.packer.last, nil
	}
	from, end := int64(0), &lastByte{}
	if s.last.Compressed && s.last.isOf(out.File) {
		from, end.text = s.last.Length, "\n"
	}
	if err := decompressTo(end, s.compression, io.NewSectionReader(out, from, out.size-from)); err != nil {
		err = fmt.Errorf("%s is incomplete or damaged (%v), so no one could read rows that are appended: move the file away, and the sink begins a new one", s.path, err)
		if from > 0 { // a worker that has replaced this one may be writing
			err = connectors.Transient(err)
		}
		return false, "", err
	}
	s.packer.inode = out.inode
	s.packer.size = out.size
	s.packer.last = end.text
	return true, end.text, nil
}

func decompressTo(w io.Writer, c *textform.Compression, members *io.SectionReader) error {
	if members.Size() == 0 {
		return nil
	}
	plain, err := c.Decompress(bufio.NewReaderSize(members, flushBytes))
	if err != nil {
		return err
	}
	defer plain.Close()
	_, err = io.Copy(w, plain)
	return err
}

// lastByte keeps the last byte that is written to it.
type lastByte struct{ text string }

func (l *lastByte) Write(p []byte) (int, error) {
	if len(p) > 0 {
		l.text = string(p[len(p)-1:])
	}
	return len(p), nil
}

// compressSide replaces the open side file with a compressed one. Its header is a member of its own, whose size it
// returns. last is as in checkCompression.
func (s *sink) compressSide(out *output, last string) (headerBytes int64, err error) {
	if err := checkHeader(out.File, s.format.header); err != nil {
		return 0, err
	}
	plain := s.open
	packed, err := s.sides.create(s.last.Number + 1)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, plain.Close(), removeFile(plain.Name())) }()
	s.open = packed
	header := int64(len(s.format.header))
	if last == "" && out.size > 0 { // the output has only an empty member, so the header goes with the rows
		header = 0
	}
	if header > 0 {
		if err := s.writeMember(packed, io.NewSectionReader(plain, 0, header)); err != nil {
			return 0, err
		}
	}
	if headerBytes, err = packed.Seek(0, io.SeekCurrent); err != nil {
		return 0, err
	}
	var rows io.Reader = io.NewSectionReader(plain, header, math.MaxInt64-header)
	if last != "" && last != "\n" {
		rows = io.MultiReader(strings.NewReader("\n"), rows)
	}
	return headerBytes, s.writeMember(packed, rows)
}

func (s *sink) writeMember(to io.Writer, text io.Reader) (err error) {
	if s.packer.compressor == nil {
		if s.packer.compressor, err = s.compression.NewCompressor(); err != nil {
			return err
		}
	}
	s.buf.Reset(to)
	s.packer.compressor.Reset(s.buf)
	_, err = io.Copy(s.packer.compressor, text)
	return errors.Join(err, s.packer.compressor.Close(), s.buf.Flush())
}

// completeEmpty gives an output without rows an empty member, since a file of no bytes is no valid archive. It only
// appends, so a replaced worker harms nothing.
func (s *sink) completeEmpty() error {
	if s.compression == nil || s.seen == nil || s.prepared != "" {
		return nil
	}
	if info, err := os.Stat(s.path); err != nil || info.Size() > 0 {
		return nil
	}
	f, err := os.OpenFile(s.path, os.O_WRONLY|os.O_APPEND|openNow, 0)
	if err != nil {
		return err
	}
	return errors.Join(s.writeMember(f, strings.NewReader("")), f.Sync(), f.Close())
}
