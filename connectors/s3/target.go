package s3

import (
	"context"
	"errors"
	"io"

	"github.com/millrace/millrace/internal/storage/objectstore"
)

// target is a lake.Target in a folder of a bucket.
type target struct {
	*objectstore.Bucket
	folder string
}

// Create implements lake.Target.
func (t target) Create(ctx context.Context, key string, write func(io.Writer) error) error {
	return t.Bucket.Create(ctx, t.folder+key, write)
}

// Keys implements lake.Target.
func (t target) Keys(ctx context.Context, found func(string) bool) error {
	return t.List(ctx, objectstore.Listing{Prefix: t.folder}, func(o objectstore.Object) bool { return found(o.Key[len(t.folder):]) })
}

// check tests the bucket and the keys by listing. Keys that may only write are fine.
func (t target) check(ctx context.Context, anonymous bool) error {
	err := t.List(ctx, objectstore.Listing{Prefix: t.folder, PageSize: 1}, func(objectstore.Object) bool { return false })
	if errors.Is(err, objectstore.ErrDenied) && !anonymous {
		return nil
	}
	return err
}
