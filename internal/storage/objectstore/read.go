package objectstore

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/connectors"
)

// Object is an entry of a listing.
type Object struct {
	Key      string
	Size     int64
	ETag     string
	Modified time.Time
}

// Listing selects objects.
type Listing struct {
	Prefix    string
	After     string // if set, only keys that sort after it
	Recursive bool
	PageSize  int // 0 leaves it to the store
}

// List calls found for the objects of all pages, in the store's order, until it returns false.
func (b *Bucket) List(ctx context.Context, l Listing, found func(Object) bool) error {
	c, err := b.connect()
	if err != nil {
		return err
	}
	options := minio.ListObjectsOptions{Prefix: l.Prefix, StartAfter: l.After, Recursive: l.Recursive, MaxKeys: l.PageSize, FetchOwner: new(false)}
	for o := range c.ListObjectsIter(ctx, b.name, options) {
		if o.Err != nil {
			return b.failure(ctx, c, o.Err, "s3:ListBucket")
		}
		if !found(Object{Key: o.Key, Size: o.Size, ETag: o.ETag, Modified: o.LastModified}) {
			return nil
		}
	}
	return ctx.Err() // the library then ends the listing as if it were complete
}

// Get returns a whole object, which must have at most limit bytes. A missing one is fs.ErrNotExist.
func (b *Bucket) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	c, err := b.connect()
	if err != nil {
		return nil, err
	}
	body, _, _, err := c.GetObject(ctx, b.name, key, minio.GetObjectOptions{})
	if err != nil {
		return nil, b.failure(ctx, c, err, "s3:GetObject")
	}
	defer body.Close()
	content, err := io.ReadAll(io.LimitReader(body, limit+1))
	if err != nil {
		return nil, b.failure(ctx, c, fmt.Errorf("read the answer: %v", err), "")
	}
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("the object exceeds the limit of %d bytes", limit)
	}
	return content, nil
}

// ReadAt fills p from an object, which must have its ETag and its Size unless those are zero. The error may be
// fs.ErrNotExist or ErrChanged. It checks the answer, since a store may ignore the condition or the range, or unzip the object.
func (b *Bucket) ReadAt(ctx context.Context, o Object, p []byte, off int64) error {
	c, err := b.connect()
	if err != nil || len(p) == 0 {
		return err
	}
	zipped := false
	get := func(conditional bool) (io.ReadCloser, minio.ObjectInfo, http.Header, error) {
		var options minio.GetObjectOptions
		_ = options.SetRange(off, off+int64(len(p))-1) // p is not empty
		if conditional {
			_ = options.SetMatchETag(opaqueTag(o.ETag))
		}
		if zipped {
			options.Set("Accept-Encoding", "gzip")
		}
		return c.GetObject(ctx, b.name, o.Key, options)
	}
	body, info, header, err := get(o.ETag != "" && !b.weak.Load())
	if responseOf(err).StatusCode == http.StatusPreconditionFailed {
		body, info, header, err = get(false)
	}
	if err == nil && !o.isServed(off, info.Size, header) {
		// Google's store unzips an object with Content-Encoding: gzip, unless the request accepts that. If every
		// request did, a proxy would compress plain objects.
		_ = body.Close()
		zipped = true
		body, info, header, err = get(false)
	}
	if responseOf(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return ErrChanged
	} else if err != nil {
		return b.failure(ctx, c, err, "s3:GetObject")
	}
	defer body.Close()
	if strings.HasPrefix(info.ETag, "W/") {
		b.weak.Store(true)
	}
	switch {
	case o.ETag != "" && opaqueTag(info.ETag) != opaqueTag(o.ETag):
		return ErrChanged
	case !o.isServed(off, info.Size, header):
		return &connectors.SetupError{Problem: "the store does not serve ranges of its stored bytes",
			Fix: "use an endpoint that passes on the header Range, or store the object without a Content-Encoding"}
	case o.ETag == "" && info.Size >= 0 && info.Size < int64(len(p)):
		return ErrChanged
	}
	if _, err := io.ReadFull(body, p); err != nil {
		return b.failure(ctx, c, fmt.Errorf("read the answer: %v", err), "")
	}
	return nil
}

// isServed reports whether an answer of a length, which is -1 if unknown, has the stored bytes from an offset on.
func (o Object) isServed(off, length int64, header http.Header) bool {
	span, total, _ := strings.Cut(header.Get("Content-Range"), "/")
	if span == "" {
		return off == 0 && (o.Size == 0 || length == o.Size)
	}
	size, err := strconv.ParseInt(total, 10, 64) // a store need not know it
	return strings.HasPrefix(span, fmt.Sprintf("bytes %d-", off)) && (err != nil || o.Size == 0 || size == o.Size)
}

// opaqueTag returns an ETag without its quotes and its mark of weakness.
func opaqueTag(etag string) string { return strings.Trim(strings.TrimPrefix(etag, "W/"), `"`) }
