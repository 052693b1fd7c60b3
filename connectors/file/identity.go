package file

import (
	"errors"
	"io"
	"io/fs"

	"github.com/zeebo/xxh3"
)

// identity recognizes a file by the bytes read from it. Names are unreliable because log rotation
// reassigns them. So are inodes: editors, rsync, restores and compression create new ones, and
// deleted ones are soon reused. The inode only breaks ties between files with the same prefix.
type identity struct {
	read      int64  // length of the prefix that the hashes describe
	inode     uint64 // 0 if the system has none
	birthTime int64  // creation time in microseconds; 0 if unknown
	mtime     int64  // modification time in microseconds
	head      uint64 // hash of the first headBytes of those read
	tail      uint64 // hash of the last tailBytes of those read
}

// Two files that match in this many bytes count as the same, regardless of inode.
const (
	headBytes = 1024
	tailBytes = 64
)

// identify computes the identity of the first read bytes of c.
func identify(c io.ReaderAt, read int64) (id identity, ok bool) {
	id = identity{read: read}
	if id.head, ok = hashOf(c, 0, min(read, headBytes)); ok {
		id.tail, ok = hashOf(c, read-min(read, tailBytes), min(read, tailBytes))
	}
	return id, ok
}

// matches reports whether c starts with the bytes that id describes.
func (id identity) matches(c io.ReaderAt) bool {
	if head, ok := hashOf(c, 0, min(id.read, headBytes)); !ok || head != id.head {
		return false // avoids decompressing up to the tail
	}
	tail, ok := hashOf(c, id.read-min(id.read, tailBytes), min(id.read, tailBytes))
	return ok && tail == id.tail
}

func hashOf(c io.ReaderAt, off, length int64) (uint64, bool) {
	var buf [headBytes]byte
	if !readFull(c, buf[:length], off) {
		return 0, false
	}
	return xxh3.Hash(buf[:length]), true
}

// short reports whether so little was read, such as only a header, that a new file could match.
func (id identity) short() bool { return id.read < headBytes }

// isReused reports whether in is a different file despite a matching inode and short prefix.
func (id identity) isReused(in *input) bool {
	return id.short() && id.birthTime != 0 && in.birthTime != 0 && id.birthTime != in.birthTime
}

// isReused applies identity.isReused to the file at path.
func isReused(path string, id identity) bool {
	in, err := openInput(path)
	if err != nil {
		return false
	}
	defer in.Close()
	return id.isReused(in)
}

func readFull(c io.ReaderAt, p []byte, off int64) bool {
	for len(p) > 0 {
		n, err := c.ReadAt(p, off)
		p, off = p[n:], off+int64(n)
		if len(p) > 0 && (err != nil || n == 0) {
			return false
		}
	}
	return true
}

// inodeOf returns the inode of a file, 0 if the system has none.
func inodeOf(info fs.FileInfo) uint64 {
	if info == nil {
		return 0
	}
	return inode(info.Sys())
}

func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }
