package tier

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

var errSlowDown = errors.New("503 SlowDown")

// scriptedStore gives its answers in turn, and then succeeds. For errSilent it hangs.
type scriptedStore struct {
	Store
	answers  []error
	requests int
}

func (s *scriptedStore) answer(ctx context.Context) error {
	s.requests++
	if s.requests > len(s.answers) {
		return nil
	}
	if s.answers[s.requests-1] == errSilent {
		<-ctx.Done()
	}
	return s.answers[s.requests-1]
}

func (s *scriptedStore) Put(ctx context.Context, _ string, _ int64, _ uint32, open func() io.Reader) error {
	_, err := io.ReadAll(open())
	return errors.Join(err, s.answer(ctx))
}

func (s *scriptedStore) ReadAt(ctx context.Context, _ string, _ []byte, _ int64) error {
	return s.answer(ctx)
}

func (s *scriptedStore) Delete(ctx context.Context, _ string) error { return s.answer(ctx) }

func (s *scriptedStore) List(ctx context.Context, _ string, found func(string, int64)) error {
	found(Object{To: 1, ID: 1}.name(), 1)
	return s.answer(ctx)
}

// One refused upload in a hundred let no backup of 200 partitions finish.
func TestRequestsAreRepeated(t *testing.T) {
	ctx := context.Background()
	put := func(s *meteredStore) error { return s.putText(ctx, "k", "v") }
	read := func(s *meteredStore) error { return s.readAt(ctx, "k", nil, 0) }
	outage := []error{errSlowDown, errSlowDown, errSlowDown, errSlowDown, errSlowDown, errSlowDown}
	for name, c := range map[string]struct {
		answers  []error
		requests int
		want     error
		send     func(*meteredStore) error
	}{
		"upload":         {outage[1:], 6, nil, put},
		"read":           {outage[1:], 6, nil, read},
		"deletion":       {outage[1:], 6, nil, func(s *meteredStore) error { return s.delete(ctx, "k") }},
		"outage":         {outage, 6, errSlowDown, put},
		"missing object": {[]error{fs.ErrNotExist}, 1, fs.ErrNotExist, read},
		"hung store":     {[]error{errSilent}, 1, errSilent, put},
		"hung connection": {[]error{errSilent}, 2, nil, func(s *meteredStore) error {
			time.AfterFunc(time.Second, func() { s.succeeded.Add(1) })
			return put(s)
		}},
		"listing that fails halfway": {outage[:1], 2, nil, func(s *meteredStore) error {
			objects, err := folder{store: s}.list(ctx)
			if len(objects) != 1 {
				return errors.New("not one object")
			}
			return err
		}},
		"unreadable content": {nil, 1, fs.ErrClosed, func(s *meteredStore) error {
			return s.put(ctx, "k", 1, 0, func() io.Reader { return iotest.ErrReader(fs.ErrClosed) })
		}},
		"lease that ends": {outage, 1, errNotOwner, func(s *meteredStore) error {
			s.permit = func(context.Context, bool) error {
				if s.failed.Load() > 0 {
					return errNotOwner
				}
				return nil
			}
			return put(s)
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := &scriptedStore{answers: c.answers}
			s := &meteredStore{store: store, retries: nodeRetries}
			s.succeeded.Add(1)
			if err := c.send(s); !errors.Is(err, c.want) || store.requests != c.requests {
				t.Errorf("%s: %v after %d requests, want %v after %d", name, err, store.requests, c.want, c.requests)
			}
		})
	}
}
