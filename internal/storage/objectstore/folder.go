package objectstore

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
)

// probeKey names the object that is sent with a wrong checksum.
const probeKey = "checksum-probe"

var errChecksum = errors.New("the content does not match its size and checksum")

// Folder is the objects below a prefix of a bucket, as a log.TierStore.
//
// Computing an MD5 costs more than the rest of an upload, and the log has a CRC-32C anyway. But some stores
// ignore that header, so the first Put sends a small object with a wrong CRC. Only a store that refuses
// it is spared the MD5.
type Folder struct {
	bucket      *Bucket
	prefix      string               // empty, or ends in /
	verifiesCRC atomic.Pointer[bool] // nil until probed
}

// NewFolder returns the folder with a path, which may be empty. It sends no request.
func NewFolder(bucket, path string, a Access) *Folder {
	if path = strings.TrimSuffix(path, "/"); path != "" {
		path += "/"
	}
	return &Folder{bucket: NewBucket(bucket, a), prefix: path}
}

// String returns the folder's URL.
func (f *Folder) String() string { return strings.TrimSuffix(f.bucket.Name(f.prefix), "/") }

// Put streams an object in one request. It calls open once for each pass over the content, returns a
// reader's error as it is, and uses no reader after it has returned.
func (f *Folder) Put(ctx context.Context, key string, size int64, crc32c uint32, open func() io.Reader) error {
	c, err := f.bucket.connect()
	if err != nil {
		return err
	}
	verifiesCRC, err := f.probe(ctx, c)
	if err != nil {
		return err
	}
	var digest string
	if !verifiesCRC {
		if digest, err = checkedMD5(open(), size, crc32c); err != nil {
			return err
		}
	}
	body := &borrowedReader{reader: open()}
	err = f.send(ctx, c, key, body, size, crc32c, digest)
	if readErr := body.release(); readErr != nil || err == nil {
		return readErr
	}
	return f.bucket.failure(ctx, c, err, "s3:PutObject")
}

// ReadAt fills p. The error for a missing object is fs.ErrNotExist, and for one that is too short io.EOF.
func (f *Folder) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	err := f.bucket.ReadAt(ctx, Object{Key: f.prefix + key}, p, off)
	if err == ErrChanged {
		return fmt.Errorf("it is too short: %w", io.EOF)
	}
	return err
}

// List calls found for every object below a prefix.
func (f *Folder) List(ctx context.Context, prefix string, found func(key string, size int64)) error {
	return f.ListAfter(ctx, prefix, "", found)
}

// ListAfter is List for the keys that sort after a given one.
func (f *Folder) ListAfter(ctx context.Context, prefix, after string, found func(key string, size int64)) error {
	l := Listing{Prefix: f.prefix + prefix, Recursive: true}
	if after != "" {
		l.After = f.prefix + after
	}
	return f.bucket.List(ctx, l, func(o Object) bool {
		if !strings.HasSuffix(o.Key, "/") { // some stores and tools list folders as objects
			found(strings.TrimPrefix(o.Key, f.prefix), o.Size)
		}
		return true
	})
}

// Delete removes an object. A missing one is no error.
func (f *Folder) Delete(ctx context.Context, key string) error {
	return f.bucket.Delete(ctx, f.prefix+key)
}

// probe reports whether the store verifies a CRC-32C.
func (f *Folder) probe(ctx context.Context, c *connection) (verifies bool, err error) {
	if known := f.verifiesCRC.Load(); known != nil {
		return *known, nil
	}
	const wrongCRC = 1
	err = f.send(ctx, c, probeKey, strings.NewReader(probeKey), int64(len(probeKey)), wrongCRC, "")
	switch r := responseOf(err); {
	case err == nil:
		_ = f.Delete(ctx, probeKey) // a leftover is harmless, and the next probe replaces it
	case r.Code == "BadDigest" || r.Code == "XAmzContentChecksumMismatch":
		verifies = true
	case r.StatusCode == http.StatusNotImplemented, r.StatusCode == http.StatusBadRequest && !isPassing(r): // it may not know the header
	default:
		return false, f.bucket.failure(ctx, c, err, "s3:PutObject")
	}
	f.verifiesCRC.Store(&verifies)
	return verifies, nil
}

// send sends a PUT with the MD5 digest, or if that is "" with the CRC. It returns the library's error.
func (f *Folder) send(ctx context.Context, c *connection, key string, body io.Reader, size int64, crc32c uint32, digest string) error {
	options := f.bucket.access.Encryption.putOptions()
	if digest == "" {
		options.UserMetadata = map[string]string{"X-Amz-Checksum-Crc32c": base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32c))}
	}
	_, err := c.PutObject(ctx, f.bucket.name, f.prefix+key, body, size, digest, "", options)
	return err
}

// checkedMD5 returns the Content-MD5 of content that has the given size and CRC.
func checkedMD5(content io.Reader, size int64, crc32c uint32) (string, error) {
	digest, crc := md5.New(), crc32.New(crc32.MakeTable(crc32.Castagnoli))
	n, err := io.Copy(io.MultiWriter(digest, crc), content)
	if err == nil && (n != size || crc.Sum32() != crc32c) {
		err = errChecksum
	}
	return base64.StdEncoding.EncodeToString(digest.Sum(nil)), err
}

// borrowedReader lends a reader to net/http, which may keep reading a body after its request has ended.
type borrowedReader struct {
	mu     sync.Mutex
	reader io.Reader // guarded by mu; nil once released
	err    error     // guarded by mu
}

func (b *borrowedReader) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.reader == nil {
		return 0, io.EOF // an error would close the connection even if all was sent
	}
	n, err := b.reader.Read(p)
	if err != nil && err != io.EOF {
		b.err = err
	}
	return n, err
}

// release waits for a Read in progress, and returns the reader's error.
func (b *borrowedReader) release() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reader = nil
	return b.err
}
