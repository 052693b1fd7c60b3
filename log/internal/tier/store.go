package tier

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/storage/progress"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// A request fails after requestTimeout without progress. It gets a second more for every unseenRate
	// bytes, since a store may buffer or sync them, and a program's own Store reports nothing.
	requestTimeout = 15 * time.Second
	unseenRate     = 256 << 10
	// stallTime is how long all requests must stand still before a search blames the store.
	stallTime = 6 * time.Second

	// A failed request is repeated after firstPause, which doubles each time.
	firstPause = time.Second / 16
	// fewRetries is for checks, and for a store that has never answered, which is probably misconfigured.
	fewRetries = 2
	// nodeRetries take two seconds. A node reports a longer outage, and repeats the whole task later.
	nodeRetries = 5
	// restoreRetries take half a minute, since a restore would start over.
	restoreRetries = 9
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

// meteredStore counts the requests to a Store, ends those that make no progress, and repeats those that fail.
type meteredStore struct {
	store                                 Store // may be nil
	retries                               int   // 0 means fewRetries
	uploaded, downloaded, deleted, failed atomic.Int64
	running, succeeded                    atomic.Int64
	movedAt                               atomic.Int64 // Unix nanoseconds of any request's last progress

	// permit, unless it is nil, must allow each write and deletion.
	permit func(ctx context.Context, deletion bool) error
}

// finalError is the failure of a request that no repetition can help.
type finalError struct{ error }

// stalled reports whether requests are running, and none has advanced lately.
func (s *meteredStore) stalled() bool {
	return s.running.Load() > 0 && time.Since(time.Unix(0, s.movedAt.Load())) > stallTime
}

func (s *meteredStore) moved() { s.movedAt.Store(time.Now().UnixNano()) }

// do runs a request that moves that many bytes, and repeats it after a failure. allow, unless it is nil,
// precedes each try, since a lease can end between two.
func (s *meteredStore) do(ctx context.Context, bytes int64, allow func() error, request func(context.Context) error) error {
	for n := 0; ; n++ {
		if allow != nil {
			if err := allow(); err != nil {
				return err
			}
		}
		if s.store == nil {
			return errNoStore
		}
		before := s.succeeded.Load()
		err := s.try(ctx, bytes, request)
		if final, ok := err.(finalError); ok {
			return final.error
		}
		if err == nil || n >= s.retriesAfter(err, before) {
			return err
		}
		if err := wait.For(ctx, firstPause<<n); err != nil {
			return err
		}
	}
}

// retriesAfter returns the limit for a request whose last try began when that many others had succeeded.
func (s *meteredStore) retriesAfter(err error, before int64) int {
	limit := cmp.Or(s.retries, fewRetries)
	succeeded := s.succeeded.Load()
	if succeeded == 0 {
		limit = fewRetries
	}
	if err == errSilent && succeeded == before && limit < restoreRetries {
		return 0 // the whole store hangs, not just one connection
	}
	return limit
}

func (s *meteredStore) try(ctx context.Context, bytes int64, request func(context.Context) error) error {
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
		s.succeeded.Add(1)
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
	err := s.do(ctx, size, s.permission(ctx, false), func(ctx context.Context) error {
		var unreadable atomic.Bool
		err := s.store.Put(ctx, key, size, crc32c, func() io.Reader { return progress.Reader(ctx, watchedReader{open(), &unreadable}) })
		if err != nil && unreadable.Load() {
			return finalError{err}
		}
		return err
	})
	return count(&s.uploaded, size, err)
}

func (s *meteredStore) readAt(ctx context.Context, key string, p []byte, off int64) error {
	err := s.do(ctx, int64(len(p)), nil, func(ctx context.Context) error {
		err := s.store.ReadAt(ctx, key, p, off)
		if isLoss(err) {
			return finalError{err}
		}
		return err
	})
	return count(&s.downloaded, int64(len(p)), err)
}

// list can find an object twice, since a listing that fails starts over.
func (s *meteredStore) list(ctx context.Context, prefix string, found func(key string, size int64)) error {
	return s.do(ctx, 0, nil, func(ctx context.Context) error {
		return s.store.List(ctx, prefix, func(key string, size int64) {
			progress.Report(ctx)
			found(key, size)
		})
	})
}

func (s *meteredStore) delete(ctx context.Context, key string) error {
	err := s.do(ctx, 0, s.permission(ctx, true), func(ctx context.Context) error { return s.store.Delete(ctx, key) })
	return count(&s.deleted, 1, err)
}

func (s *meteredStore) permission(ctx context.Context, deletion bool) func() error {
	if s.permit == nil {
		return nil
	}
	return func() error { return s.permit(ctx, deletion) }
}

// name returns an object's name for messages.
func (s *meteredStore) name(key string) string { return s.store.String() + "/" + key }

func count(counter *atomic.Int64, n int64, err error) error {
	if err == nil {
		counter.Add(n)
	}
	return err
}

// watchedReader notes a failure of an upload's own content.
type watchedReader struct {
	content io.Reader
	failed  *atomic.Bool
}

func (r watchedReader) Read(p []byte) (int, error) {
	n, err := r.content.Read(p)
	if err != nil && err != io.EOF {
		r.failed.Store(true)
	}
	return n, err
}
