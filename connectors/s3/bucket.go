package s3

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/internal/storage/objectstore"
	"github.com/millrace/millrace/internal/text/glob"
)

// bucket is a lake.Store.
type bucket struct{ *objectstore.Bucket }

// List implements lake.Store.
func (b bucket) List(ctx context.Context, p *glob.Pattern, found func(lake.Object) bool) error {
	return b.Bucket.List(ctx, objectstore.Listing{Prefix: p.Prefix, Recursive: p.Depth != 0}, func(o objectstore.Object) bool {
		return found(lake.Object{Key: o.Key, Size: o.Size, Version: o.ETag, Modified: o.Modified})
	})
}

// Open implements lake.Store.
func (b bucket) Open(ctx context.Context, o lake.Object) (lake.Content, error) {
	return content(func(p []byte, off int64) (int, error) {
		n := int(max(0, min(int64(len(p)), o.Size-off)))
		if n > 0 {
			if err := b.readRange(ctx, o, p[:n], off); err != nil {
				return 0, err
			}
		}
		if n < len(p) {
			return n, io.EOF
		}
		return n, nil
	}), nil
}

// content is the ReadAt of an object.
type content func(p []byte, off int64) (int, error)

func (c content) ReadAt(p []byte, off int64) (int, error) { return c(p, off) }

func (content) Close() error { return nil }

func (b bucket) readRange(ctx context.Context, o lake.Object, p []byte, off int64) error {
	if o.Version == "" {
		return &connectors.SetupError{Problem: "the store lists it without an ETag", Fix: "use a store that has them"}
	}
	err := b.ReadAt(ctx, objectstore.Object{Key: o.Key, Size: o.Size, ETag: o.Version}, p, off)
	if errors.Is(err, objectstore.ErrChanged) || errors.Is(err, fs.ErrNotExist) {
		return lake.ErrChanged
	}
	return err
}
