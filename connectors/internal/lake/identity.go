package lake

import (
	"context"
	"io"
	"strings"

	"github.com/zeebo/xxh3"
)

const (
	// sumBytes is how much of an object's end its checksum covers. In Parquet that is the footer, with the sizes and
	// statistics of all pages' chunks, and in Avro the last block with the file's sync marker.
	sumBytes = 64 << 10
	// tailBytes is what is kept of the end of a container that is open. Its reader then needs no request for its footer.
	tailBytes = 256 << 10
	// maxSums bounds the checksums that a source keeps of objects that it has not read.
	maxSums = 10_000
)

// identity is what a split remembers of an object, beside its name.
//
//	version  0  size  sum  inode  touched
//	            varints
//
// Text, and whatever earlier releases have read, has only the version.
type identity struct {
	version        string
	size           int64 // 0 if only the version is known
	sum            int64 // of the last sumBytes
	inode, touched int64 // see Object
}

func identityOf(o Object, sum int64) identity {
	return identity{o.Version, o.Size, sum, o.Inode, o.Touched}
}

func (id identity) append(b []byte) []byte {
	b = append(b, id.version...)
	if id.size == 0 {
		return b
	}
	return appendVarints(append(b, 0), id.size, id.sum, id.inode, id.touched)
}

func cutIdentity(b []byte) (id identity, rest []byte, ok bool) {
	version, more, found := strings.Cut(string(b), "\x00")
	id.version = version
	if !found {
		return id, nil, true
	}
	rest, ok = cutVarints([]byte(more), &id.size, &id.sum, &id.inode, &id.touched)
	return id, rest, ok
}

// untouched reports whether the listing alone shows that nothing has happened to the object.
func (id identity) untouched(o Object) bool {
	return id.version == o.Version && id.touched == o.Touched && id.inode == o.Inode
}

func checksum(end []byte) int64 {
	return int64(xxh3.Hash(end[max(0, len(end)-sumBytes):]) >> 1)
}

// readEnd returns up to n bytes that precede an offset.
func readEnd(c io.ReaderAt, offset, n int64) ([]byte, error) {
	end := make([]byte, min(offset, n))
	switch got, err := c.ReadAt(end, offset-int64(len(end))); {
	case got == len(end):
		return end, nil
	case err == nil || err == io.EOF:
		return nil, ErrChanged
	default:
		return nil, err
	}
}

type sumKey struct {
	key, version  string
	size, touched int64
}

// sumOf returns the checksum that an object had when it was size bytes long, if it has only grown since.
func (s *source) sumOf(ctx context.Context, o Object, size int64) (int64, error) {
	key := sumKey{o.Key, o.Version, size, o.Touched}
	s.mu.Lock()
	sum, known := s.sums[key]
	s.mu.Unlock()
	if known {
		return sum, nil
	}
	content, err := s.store.Open(ctx, o)
	if err != nil {
		return 0, err
	}
	defer content.Close()
	end, err := readEnd(content, size, sumBytes)
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.sums) >= maxSums {
		clear(s.sums)
	}
	s.sums[key] = checksum(end)
	return s.sums[key], nil
}

// tailed is an object whose end is in memory.
type tailed struct {
	io.ReaderAt
	from int64
	tail []byte
}

func withTail(c io.ReaderAt, size int64) (tailed, error) {
	tail, err := readEnd(c, size, tailBytes)
	return tailed{c, size - int64(len(tail)), tail}, err
}

func (t tailed) ReadAt(p []byte, off int64) (int, error) {
	if at := off - t.from; at >= 0 && at+int64(len(p)) <= int64(len(t.tail)) {
		return copy(p, t.tail[at:]), nil
	}
	return t.ReaderAt.ReadAt(p, off)
}
