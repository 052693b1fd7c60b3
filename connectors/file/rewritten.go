package file

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// An export is written again under its name. To continue at the position would miss the corrected rows, and to begin
// again would count the others twice, so the source stops. A log's path also gets new text, which must be read. So:
//
//  1. A file that has the identity of the old one must also have its digest.
//  2. Any other file is a rewrite if it repeats the beginning or the end of the old text.
//  3. Without follow, it is also one unless the folder shows a rotation.
//  4. Nothing is checked if the old file is found under a rotated name.
const (
	// endingBytes is how much of the text's end a digest recognizes. Less would also match other lines of a log.
	endingBytes = 1024
	// leastEnding is the shortest ending that counts. A short file's ending is its second half.
	leastEnding = 128
	// maxShift is how far from its old place an ending is searched.
	maxShift = 1 << 20
	// maxLogChecked is up to which size a followed file that has grown in place is read again to check its digest.
	maxLogChecked = 64 << 20
)

// digest sums up all text that was read from a file. It is a CRC because a later run can continue one.
type digest struct {
	length int64  // of the text that sum covers; 0 in the positions of earlier releases
	sum    uint32 // of the text
	ending uint32 // of the last endingLength bytes that the identity describes
}

func endingLength(read int64) int64 { return min(read/2, endingBytes) }

// add extends the digest with the part of p that is new to it. p is the text at off.
func (d *digest) add(p []byte, off int64) {
	if known := d.length - off; known >= 0 && known < int64(len(p)) {
		d.sum = crc32.Update(d.sum, crc32.IEEETable, p[known:])
		d.length = off + int64(len(p))
	}
}

// extend reads the text up to an offset. It returns errReplaced if c ends earlier.
func (d *digest) extend(c io.ReaderAt, to int64) error {
	for buf := make([]byte, min(max(to-d.length, 0), chunkBytes)); d.length < to; {
		n, err := c.ReadAt(buf[:min(int64(len(buf)), to-d.length)], d.length)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if n == 0 {
			return errReplaced
		}
		d.add(buf[:n], d.length)
	}
	return nil
}

// checkDigest applies rule 1 to the file at the split's path, and returns the position at which to continue.
func (r *reader) checkDigest(in *input, at position) (position, error) {
	s := r.source
	grownLog := s.follow && inodeOf(in.info) == at.file.inode && (at.digest.length > maxLogChecked || s.closesFiles())
	if r.finding || grownLog || at.file.isUntouched(in.info) {
		return at, nil
	}
	var now digest
	switch err := now.extend(in, at.digest.length); {
	case err != nil && !errors.Is(err, errReplaced):
		return at, err
	case err == nil && now.sum == at.digest.sum:
		return at, nil
	}
	return r.skipChanges(at, at.file.read)
}

// enterAtPath starts the file that has taken the split's path, unless rules 2 and 3 make it a rewrite. from is where
// the old file is now, or "".
func (r *reader) enterAtPath(files *folder, from string, past []identity) error {
	at, err := parsePosition(r.position())
	if err != nil {
		return err
	}
	if at.file.read == 0 || at.byName || r.finding || r.source.rescans || from != "" && isRotation(r.path, from) {
		return r.switchTo(files, r.path, past)
	}
	in, err := files.open(r.path)
	if err != nil {
		return err
	}
	defer in.Close()
	if from == "" && (!at.file.short() || !r.source.follow) && at.file.matches(in) {
		return connectors.Transient(errReplaced) // it is back; the next reader finds it
	}
	end, repeatsEnd := findEnding(in, at)
	rewritten := repeatsEnd || repeatsHead(in, at.file) || from == "" && !r.source.follow && !r.showsRotation(files, at.file)
	if err := files.check(r.path); err != nil {
		return err
	}
	switch {
	case repeatsEnd && at.isEnd() && at.skip == 0:
		if at, err = r.skipChanges(at, end); err != nil {
			return err
		}
		return r.enterFound(files, r.path, at)
	case rewritten && !connector.AcceptsGap(r.source.env):
		return r.refuseRewrite("if all its rows are new, give such a file a new name, or run once with --accept-gap, which reads it from its start")
	}
	return r.switchTo(files, r.path, past)
}

// skipChanges returns the position in a rewritten file whose known text now ends at end, if the user has accepted that.
func (r *reader) skipChanges(at position, end int64) (position, error) {
	if !connector.AcceptsGap(r.source.env) {
		return at, r.refuseRewrite("to keep the old rows, and read only those after them, run once with --accept-gap")
	}
	r.source.env.Lose("file_replaced", 0, fmt.Sprintf("the changes in the first %d bytes of a file that was written again are not read: %s", end, r.path))
	at.offset += end - at.file.read
	at.digest = digest{}
	return at, nil
}

func (r *reader) refuseRewrite(otherwise string) error {
	return connector.Rewritten(r.source.env, "it was written again after it was read, so its rows would count twice or be missed", otherwise)
}

// repeatsHead reports whether a file begins with the same headBytes as the old one, and those are more than a header.
func repeatsHead(in *input, id identity) bool {
	head := make([]byte, headBytes)
	return !id.short() && readFull(in, head, 0) && xxh3.Hash(head) == id.head && countLines(head) > 1
}

// findEnding returns the offset in a file at which the end of the old text ends now.
func findEnding(in *input, at position) (end int64, found bool) {
	size := endingLength(at.file.read)
	if at.digest.length == 0 || size < leastEnding {
		return 0, false
	}
	start := max(0, at.file.read-size-maxShift)
	text := make([]byte, at.file.read+maxShift-start)
	n, _ := in.ReadAt(text, start) // most errors are its end, and the reader reports the others
	endsAt := func(i int64) bool {
		return i >= size && i <= int64(n) && crc32.ChecksumIEEE(text[i-size:i]) == at.digest.ending
	}
	if endsAt(at.file.read - start) {
		return at.file.read, true
	}
	var i int64
	for line := range bytes.Lines(text[:n]) {
		if unterminated := i + int64(len(bytes.TrimRight(line, "\r\n"))); at.cut > 0 && endsAt(unterminated) {
			return start + unterminated, true
		}
		if i += int64(len(line)); endsAt(i) {
			return start + i, true
		}
	}
	return 0, false
}

// showsRotation reports whether the split's file, which folder.find has not found, seems to have been rotated.
func (r *reader) showsRotation(files *folder, id identity) bool {
	if _, archived := r.source.findClosed(files, r.path, id); archived || counted(strings.TrimPrefix(filepath.Ext(trimArchiveExt(r.path)), ".")) {
		return true
	}
	rotated := func(base, name string) (string, bool) { return laterNameOf(base, trimArchiveExt(name)) }
	for _, s := range files.rotations(r.path, rotated) {
		if s.info.ModTime().UnixMicro() >= id.mtime {
			return true
		}
	}
	return false
}
