package file

import (
	"errors"
	"io"
	"io/fs"

	"github.com/zeebo/xxh3"
)

// identity tells a file from all others, by what was read of it. Its name does not:
// log rotation gives it to another file. Its inode does not either: editors and rsync
// write a file again under its old name, a restored backup and a compressed file have a
// new one, and the inode of a deleted file is soon that of the next. So the text decides,
// and the inode only between files that begin alike.
type identity struct {
	read      int64  // how many bytes of the content the rest is about
	inode     uint64 // 0 if the system has none
	birthTime int64  // when the file was created, microseconds; 0 if the system does not say
	mtime     int64  // when the file had last been written to, microseconds
	head      uint64 // hash of the first headBytes of those read
	tail      uint64 // hash of the last tailBytes of those read
}

// Two files of which this much is equal are the same one, whatever their inodes say.
const (
	headBytes = 1024
	tailBytes = 64
)

// identify takes the identity of the first read bytes of a content.
func identify(c io.ReaderAt, read int64) (id identity, ok bool) {
	id = identity{read: read}
	if id.head, ok = hashOf(c, 0, min(read, headBytes)); ok {
		id.tail, ok = hashOf(c, read-min(read, tailBytes), min(read, tailBytes))
	}
	return id, ok
}

// matches says whether the content begins with what the identity was taken of.
func (id identity) matches(c io.ReaderAt) bool {
	if head, ok := hashOf(c, 0, min(id.read, headBytes)); !ok || head != id.head {
		return false // without unpacking all of a compressed file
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

// short says that a new file may well begin with all that was read of this one, such as
// a line of column names.
func (id identity) short() bool { return id.read < headBytes }

// isReused says that a file is another one, although it has the inode of the one that was
// read and may begin with the same few bytes.
func (id identity) isReused(in *input) bool {
	return id.short() && id.birthTime != 0 && in.birthTime != 0 && id.birthTime != in.birthTime
}

// isReused is identity.isReused of the file at path.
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

// inodeOf is the inode of a file, 0 if the system has none.
func inodeOf(info fs.FileInfo) uint64 {
	if info == nil {
		return 0
	}
	return inode(info.Sys())
}

func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }
