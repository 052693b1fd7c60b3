package objectstore

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"sync"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/internal/storage/spill"
)

var bodies = sync.Pool{New: func() any { return new(spill.File) }}

// Create stores what write writes, which waits in a spill file meanwhile. An object that exists is no error:
// it stays, or is replaced if the store has no conditional PUT.
//
// It sends one PUT. Stores disagree on what it means to complete a multipart upload twice, and the library
// drops the condition there. Errors of write are returned as they are; those of the PUT name the object.
func (b *Bucket) Create(ctx context.Context, key string, write func(io.Writer) error) (err error) {
	c, err := b.connect()
	if err != nil {
		return err
	}
	body := bodies.Get().(*spill.File)
	defer func() {
		_ = body.Close()
		if err == nil { // after a failure the transport may still be reading
			bodies.Put(body)
		}
	}()
	digest := md5.New() // the one checksum that every store verifies
	if err := write(io.MultiWriter(body, digest)); err != nil {
		return err
	}
	if err := b.create(ctx, c, key, body, base64.StdEncoding.EncodeToString(digest.Sum(nil))); err != nil {
		return fmt.Errorf("write %s: %w", b.Name(key), err)
	}
	return nil
}

func (b *Bucket) create(ctx context.Context, c *connection, key string, file *spill.File, digest string) error {
	body, err := file.Reader()
	if err != nil {
		return err
	}
	options := b.access.Encryption.putOptions()
	conditional := !b.unconditional.Load()
	if conditional {
		options.SetMatchETagExcept("*")
	}
	_, err = c.PutObject(ctx, b.name, key, body, body.Size(), digest, "", options)
	switch status := responseOf(err).StatusCode; {
	case err == nil || status == http.StatusPreconditionFailed:
		return nil
	case status == http.StatusNotImplemented && conditional:
		b.unconditional.Store(true)
		return b.create(ctx, c, key, file, digest)
	}
	return b.failure(ctx, c, err, "s3:PutObject")
}

// Delete removes an object. A missing one is no error.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	c, err := b.connect()
	if err != nil {
		return err
	}
	err = c.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{})
	if err == nil || responseOf(err).Code == minio.NoSuchKey {
		return nil
	}
	return b.failure(ctx, c, err, "s3:DeleteObject")
}
