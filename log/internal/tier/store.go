package tier

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/progress"
)

const (
	// A request fails after requestTimeout without progress. It gets a second more for every unseenRate
	// bytes, since a store may buffer or sync them, and a program's own Store reports nothing.
	requestTimeout = 15 * time.Second
	unseenRate     = 256 << 10
	// stallTime is how long all requests must stand still before a search blames the store.
	stallTime = 6 * time.Second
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

// tailLister is a Store that can leave the keys up to a given one out of a listing.
type tailLister interface {
	ListAfter(ctx context.Context, prefix, after string, found func(key string, size int64)) error
}

// meteredStore counts the requests to a Store, and ends those that make no progress.
type meteredStore struct {
	store                                 Store // may be nil
	uploaded, downloaded, deleted, failed atomic.Int64
	running                               atomic.Int64
	movedAt                               atomic.Int64 // Unix nanoseconds of any request's last progress

	// permit, unless it is nil, must allow each write and deletion.
	permit func(ctx context.Context, deletion bool) error
}

// stalled reports whether requests are running, and none has advanced lately.
func (s *meteredStore) stalled() bool {
	return s.running.Load() > 0 && time.Since(time.Unix(0, s.movedAt.Load())) > stallTime
}

func (s *meteredStore) moved() { s.movedAt.Store(time.Now().UnixNano()) }

// do runs a request that moves that many bytes.
func (s *meteredStore) do(ctx context.Context, bytes int64, request func(context.Context) error) error {
	if s.store == nil {
		return errNoStore
	}
	if s.running.Add(1) == 1 {
		s.moved()
	}
	defer s.running.Add(-1)
	ctx, cancel := context.WithCancelCause(progress.Notify(ctx, s.moved))
	defer cancel(nil)
	ctx, stop := progress.Watch(ctx, requestTimeout+time.Duration(bytes/unseenRate)*time.Second, func() { cancel(errSilent) })
	defer stop()
	err := request(ctx)
	if err == nil {
		progress.Report(ctx)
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
	err := s.do(ctx, size, func(ctx context.Context) error {
		return s.store.Put(ctx, key, size, crc32c, func() io.Reader { return progress.Reader(ctx, open()) })
	})
	return count(&s.uploaded, size, err)
}

func (s *meteredStore) readAt(ctx context.Context, key string, p []byte, off int64) error {
	err := s.do(ctx, int64(len(p)), func(ctx context.Context) error { return s.store.ReadAt(ctx, key, p, off) })
	return count(&s.downloaded, int64(len(p)), err)
}

func (s *meteredStore) list(ctx context.Context, prefix string, found func(key string, size int64)) error {
	return s.do(ctx, 0, func(ctx context.Context) error {
		return s.store.List(ctx, prefix, func(key string, size int64) {
			progress.Report(ctx)
			found(key, size)
		})
	})
}

func (s *meteredStore) delete(ctx context.Context, key string) error {
	if err := s.allow(ctx, true); err != nil {
		return err
	}
	err := s.do(ctx, 0, func(ctx context.Context) error { return s.store.Delete(ctx, key) })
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
