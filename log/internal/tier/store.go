package tier

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"
)

// A request may take requestTimeout, and a second more for every slowestRate bytes.
const (
	requestTimeout = 15 * time.Second
	slowestRate    = 256 << 10
)

var (
	errNoStore = errors.New("it was started without --tier: give it the same as the other nodes, or as before")
	errSilent  = errors.New("the store does not answer: check it, and the network")
)

// Store holds immutable objects. A listing must include every object whose Put has returned. Its
// methods are called concurrently, and return soon after their context ends.
type Store interface {
	// Put writes a whole object or nothing, and fails unless its bytes have that CRC-32C. Each call
	// of open returns them from the start.
	Put(ctx context.Context, key string, size int64, crc32c uint32, open func() io.Reader) error
	// ReadAt fills p. Its error matches fs.ErrNotExist if the object is missing, and io.EOF if it is too short.
	ReadAt(ctx context.Context, key string, p []byte, off int64) error
	// List calls found, in any order, for all objects below prefix, which ends with a slash.
	List(ctx context.Context, prefix string, found func(key string, size int64)) error
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, key string) error
	// String names the store in messages.
	String() string
}

// meteredStore gives each request to a Store a deadline, and counts it.
type meteredStore struct {
	store                                 Store // may be nil
	uploaded, downloaded, deleted, failed atomic.Int64

	// permit, unless it is nil, must allow each write and deletion.
	permit func(ctx context.Context, deletion bool) error
}

// do runs a request that moves that many bytes. The request may extend its deadline.
func (s *meteredStore) do(ctx context.Context, bytes int64, request func(ctx context.Context, deadline *time.Timer) error) error {
	if s.store == nil {
		return errNoStore
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	deadline := time.AfterFunc(requestTimeout+time.Duration(bytes/slowestRate)*time.Second, func() { cancel(errSilent) })
	defer deadline.Stop()
	err := request(ctx, deadline)
	if err == nil {
		return nil
	}
	s.failed.Add(1)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (s *meteredStore) put(ctx context.Context, key string, size int64, crc32c uint32, open func() io.Reader) error {
	if err := s.allow(ctx, false); err != nil {
		return err
	}
	err := s.do(ctx, size, func(ctx context.Context, _ *time.Timer) error { return s.store.Put(ctx, key, size, crc32c, open) })
	return count(&s.uploaded, size, err)
}

func (s *meteredStore) readAt(ctx context.Context, key string, p []byte, off int64) error {
	err := s.do(ctx, int64(len(p)), func(ctx context.Context, _ *time.Timer) error { return s.store.ReadAt(ctx, key, p, off) })
	return count(&s.downloaded, int64(len(p)), err)
}

func (s *meteredStore) list(ctx context.Context, prefix string, found func(key string, size int64)) error {
	return s.do(ctx, 0, func(ctx context.Context, deadline *time.Timer) error {
		return s.store.List(ctx, prefix, func(key string, size int64) {
			deadline.Reset(requestTimeout)
			found(key, size)
		})
	})
}

func (s *meteredStore) delete(ctx context.Context, key string) error {
	if err := s.allow(ctx, true); err != nil {
		return err
	}
	err := s.do(ctx, 0, func(ctx context.Context, _ *time.Timer) error { return s.store.Delete(ctx, key) })
	return count(&s.deleted, 1, err)
}

func (s *meteredStore) allow(ctx context.Context, deletion bool) error {
	if s.permit == nil {
		return nil
	}
	return s.permit(ctx, deletion)
}

// name returns an object's name for messages.
func (s *meteredStore) name(key string) string { return s.store.String() + "/" + key }

func count(counter *atomic.Int64, n int64, err error) error {
	if err == nil {
		counter.Add(n)
	}
	return err
}
