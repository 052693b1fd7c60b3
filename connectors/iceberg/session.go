package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/storage/objectstore"
)

// session reaches the table's catalog, and its files by their URLs. It is not safe for concurrent use.
type session struct {
	*catalog.Client
	target  *target
	access  objectstore.Access
	loaded  *catalog.Table // the last one, for its grants
	buckets map[bucketID]*objectstore.Bucket
}

type bucketID struct{ name, grant string }

func (t *target) connect(ctx context.Context, env connectors.Env) (*session, error) {
	access := t.store.Access(env)
	access.Wording.NoKeys = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	if !t.vended {
		access.Wording.NoKeys += ", or credentials: role on AWS, or credentials: catalog if the catalog vends keys"
	}
	client, err := t.catalog.Connect(ctx, t.name, env.Dir, access, t.vended)
	if err != nil {
		return nil, err
	}
	return &session{Client: client, target: t, access: access, buckets: map[bucketID]*objectstore.Bucket{}}, nil
}

// visit loads the table, which is nil if it does not exist, in a session that ends with do.
func (t *target) visit(ctx context.Context, env connectors.Env, do func(*session, *catalog.Table) error) error {
	s, err := t.connect(ctx, env)
	if err != nil {
		return err
	}
	defer s.Close()
	loaded, err := s.Load(ctx)
	if err != nil {
		return err
	}
	return do(s, loaded)
}

// Load is the client's, and takes the keys that come with the table. Not every catalog says when they expire.
func (s *session) Load(ctx context.Context) (*catalog.Table, error) {
	t, err := s.Client.Load(ctx)
	if t != nil && s.target.vended {
		s.closeBuckets()
		s.loaded = t
	}
	return t, err
}

// Get implements table.Storage.
func (s *session) Get(ctx context.Context, path string, limitBytes int64) ([]byte, error) {
	b, key, err := s.locate(path)
	if err != nil {
		return nil, err
	}
	content, err := b.Get(ctx, key, limitBytes)
	return content, readFailure(path, err)
}

// Create implements table.Storage.
func (s *session) Create(ctx context.Context, path string, write func(io.Writer) error) error {
	b, key, err := s.locate(path)
	if err != nil {
		return err
	}
	return b.Create(ctx, key, write)
}

// Close closes the idle connections.
func (s *session) Close() {
	s.Client.Close()
	s.closeBuckets()
}

// open returns a data file, whose reads last as long as ctx.
func (s *session) open(ctx context.Context, f table.DataFile) (codec.File, error) {
	b, key, err := s.locate(f.Path())
	read := func(p []byte, off int64) error { return b.ReadAt(ctx, objectstore.Object{Key: key}, p, off) }
	return codec.File{Size: f.Bytes(), ReaderAt: rangeReader(read)}, err
}

type rangeReader func(p []byte, off int64) error

func (read rangeReader) ReadAt(p []byte, off int64) (int, error) {
	if err := read(p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (s *session) delete(ctx context.Context, path string) error {
	b, key, err := s.locate(path)
	if err != nil {
		return err
	}
	return b.Delete(ctx, key)
}

func (s *session) locate(path string) (_ *objectstore.Bucket, key string, _ error) {
	name, key, ok := objectstore.ParseURL(path)
	if !ok {
		return nil, "", fault("write to a table whose location begins with s3://", "%s has its files at %q, and the sink supports only S3", s.target.name, withoutUser(path))
	}
	access, id := s.access, bucketID{name: name}
	if s.target.vended {
		grant := s.loaded.GrantFor(path)
		access.Endpoint, access.Region = cmp.Or(access.Endpoint, grant.Endpoint()), cmp.Or(access.Region, grant.Region())
		if err := checkVendedEndpoint(access.Endpoint); err != nil && s.access.Endpoint == "" {
			return nil, "", err
		}
		access.Encryption = cmp.Or(access.Encryption, grant.Encryption())
		access.Renew, id.grant = s.vendedKeys(path), grant.Prefix
	}
	if s.buckets[id] == nil {
		s.buckets[id] = objectstore.NewBucket(name, access)
	}
	return s.buckets[id], key, nil
}

// checkVendedEndpoint refuses clear text to another machine, which only the pipeline's file may choose.
func checkVendedEndpoint(endpoint string) error {
	switch u, err := objectstore.ParseEndpoint(endpoint); {
	case err != nil:
		return fault("set endpoint in the sink", "the catalog's s3.%v", err)
	case u.Scheme == "http" && !netconf.IsLoopback(u.Hostname()):
		return fault("to send the rows in clear text, set endpoint: "+endpoint+" in the sink; otherwise set the store's https:// address there",
			"the catalog's s3.endpoint is not encrypted")
	}
	return nil
}

// vendedKeys first returns the keys of the table as it was loaded, and then loads it for new ones.
func (s *session) vendedKeys(path string) func(context.Context) (objectstore.Keys, error) {
	t := s.loaded
	return func(ctx context.Context) (keys objectstore.Keys, err error) {
		if t == nil {
			t, err = s.Client.Load(ctx)
		}
		if t == nil {
			return keys, cmp.Or(err, connectors.Transient(fmt.Errorf("%s is gone", s.target.name)))
		}
		keys, t = t.GrantFor(path).Keys(), nil
		if keys.ID == "" || keys.Secret == "" {
			err = fault("turn on credential vending in the catalog, or set credentials: keys or role", "the catalog vends no keys for %s", s.target.name)
		}
		return keys, err
	}
}

func (s *session) closeBuckets() {
	for _, b := range s.buckets {
		_ = b.Close() // it cannot fail
	}
	clear(s.buckets)
}

// missingFile is the error for a file that a snapshot needs. That snapshot may only have expired since it was loaded.
type missingFile struct{ error }

func (m missingFile) Unwrap() error { return m.error }

func readFailure(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return missingFile{fault("check that endpoint names the catalog's store; otherwise restore the file, or drop the table", "the table's file %s does not exist", path)}
	case err != nil:
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// withoutUser removes what could be a password from a URL.
func withoutUser(url string) string {
	if scheme, rest, ok := strings.Cut(url, "://"); ok {
		return scheme + "://" + rest[strings.LastIndexByte(rest, '@')+1:]
	}
	return url
}
