package s3

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/internal/spill"
)

// target is a lake.Target in a folder of a bucket.
//
// It sends each object in one PUT. Stores disagree on what it means to complete a multipart upload twice,
// and the library drops the condition there.
type target struct {
	*bucket
	folder        string
	body          spill.File
	unconditional bool // the store has refused If-None-Match
}

// Create implements lake.Target.
func (t *target) Create(ctx context.Context, key string, write func(io.Writer) error) error {
	c, err := t.connect()
	if err != nil {
		return err
	}
	defer t.body.Close()
	digest := md5.New() // the one checksum that every store verifies
	if err := write(io.MultiWriter(&t.body, digest)); err != nil {
		return err
	}
	if err := t.put(ctx, c, t.folder+key, base64.StdEncoding.EncodeToString(digest.Sum(nil))); err != nil {
		return fmt.Errorf("write %s: %w", t.Name(t.folder+key), err)
	}
	return nil
}

func (t *target) put(ctx context.Context, c *connection, key, digest string) error {
	body, err := t.body.Reader()
	if err != nil {
		return err
	}
	request, cancel := withTimeout(ctx, body.Size())
	defer cancel()
	options := minio.PutObjectOptions{DisableContentSha256: true}
	if !t.unconditional {
		options.SetMatchETagExcept("*")
	}
	_, err = c.PutObject(request, t.access.bucket, key, body, body.Size(), digest, "", options)
	switch status := responseOf(err).StatusCode; {
	case err == nil || status == http.StatusPreconditionFailed:
		return nil
	case status == http.StatusNotImplemented && !t.unconditional: // a repeat then writes the same rows again
		t.unconditional = true
		return t.put(ctx, c, key, digest)
	}
	return t.failure(ctx, c, err, "s3:PutObject")
}

// check tests the bucket and the keys by listing. Keys that may only write are fine.
func (t *target) check(ctx context.Context) error {
	err := t.list(ctx, minio.ListObjectsOptions{Prefix: t.folder, MaxKeys: 1}, func(lake.Object) bool { return false })
	if denied, ok := errors.AsType[refusal](err); ok && denied.code == minio.AccessDenied && t.credentials != anonymous {
		return nil
	}
	return err
}
