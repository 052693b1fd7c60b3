package peer_test

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/peer/peertest"
)

func echo(_ context.Context, _ int32, request []byte) ([]byte, error) { return request, nil }

func TestConcurrentCallsGetTheirOwnAnswers(t *testing.T) {
	t.Parallel()
	f := peertest.New(t)
	a, b := f.Network(1), f.Network(2)
	const calls = 40
	var arrived, callers sync.WaitGroup
	arrived.Add(calls)
	b.Handle("echo", func(_ context.Context, from int32, request []byte) ([]byte, error) {
		arrived.Done()
		arrived.Wait()
		return append(request, byte(from)), nil
	})
	for i := range calls {
		callers.Go(func() {
			request := bytes.Repeat([]byte{byte(i)}, i*i*50)
			if got, err := a.Call(testwait.Context(t), 2, "echo", request); err != nil || !bytes.Equal(got, append(request, 1)) {
				t.Errorf("call %d: %d bytes, %v", i, len(got), err)
			}
		})
	}
	callers.Wait()
}

func TestErrorsTellWhetherTheHandlerRan(t *testing.T) {
	t.Parallel()
	f := peertest.New(t)
	a, b := f.Network(1), f.Network(2)
	call := func(to int32, method string) error {
		_, err := a.Call(testwait.Context(t), to, method, nil)
		return err
	}
	if err := call(2, "fail"); !errors.Is(err, peer.ErrNotSent) {
		t.Errorf("without a handler: %v", err)
	}
	if err := call(9, "fail"); !errors.Is(err, peer.ErrNotSent) {
		t.Errorf("to an unknown node: %v", err)
	}
	b.Handle("fail", func(context.Context, int32, []byte) ([]byte, error) { return nil, errors.New("no") })
	if err, ok := errors.AsType[*peer.RemoteError](call(2, "fail")); !ok || err.Error() != "node 2: no" {
		t.Errorf("the handler failed: %v", err)
	}
	b.Handle("hang up", func(context.Context, int32, []byte) ([]byte, error) {
		b.Disconnect(1)
		return nil, nil
	})
	if err := call(2, "hang up"); err == nil || errors.Is(err, peer.ErrNotSent) {
		t.Errorf("the answer was lost: %v", err)
	}
	if err := a.Probe(testwait.Context(t), 2); err != nil {
		t.Errorf("probe of a live node: %v", err)
	}
	b.Close()
	if err := call(2, "other"); !errors.Is(err, peer.ErrNotSent) || !errors.Is(err, peer.ErrRefused) {
		t.Errorf("to a stopped node: %v", err)
	}
	if err := a.Probe(testwait.Context(t), 2); !errors.Is(err, peer.ErrRefused) {
		t.Errorf("probe of a stopped node: %v", err)
	}
	a.Close()
	if err := call(2, "other"); !errors.Is(err, peer.ErrNotSent) || !errors.Is(err, peer.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestCancelReachesTheHandler(t *testing.T) {
	t.Parallel()
	f := peertest.New(t)
	a, b := f.Network(1), f.Network(2)
	ctx, cancel := context.WithCancel(testwait.Context(t))
	defer cancel()
	ended := make(chan struct{})
	b.Handle("wait", func(ctx context.Context, _ int32, request []byte) ([]byte, error) {
		if len(request) == 0 {
			cancel()
			<-ctx.Done()
			close(ended)
		}
		return request, nil
	})
	if _, err := a.Call(ctx, 2, "wait", nil); !errors.Is(err, context.Canceled) || errors.Is(err, peer.ErrNotSent) {
		t.Fatal(err)
	}
	testwait.Receive(t, "the handler to end", ended)
	if got, err := a.Call(testwait.Context(t), 2, "wait", []byte("next")); string(got) != "next" {
		t.Errorf("the next call got %q, %v", got, err)
	}
}

func TestBulkDoesNotDelayOtherMethods(t *testing.T) {
	t.Parallel()
	f := peertest.New(t)
	a, b := f.Network(1), f.Network(2)
	b.Handle("heartbeat", echo)
	stuck := make(chan struct{})
	b.HandleStream("bulk", func(ctx context.Context, c *peer.Conn) {
		_, _ = c.ReadFrame(nil)
		close(stuck)
		<-ctx.Done()
	})
	ctx, cancel := context.WithCancel(testwait.Context(t))
	var bulk sync.WaitGroup
	for range 16 {
		bulk.Go(func() {
			if _, err := a.Call(ctx, 2, "bulk", make([]byte, 1<<20)); !errors.Is(err, context.Canceled) {
				t.Errorf("a stuck call ended with %v", err)
			}
		})
	}
	testwait.Receive(t, "the handler to be stuck", stuck)
	if _, err := a.Call(testwait.Context(t), 2, "heartbeat", nil); err != nil {
		t.Error(err)
	}
	cancel()
	bulk.Wait()
}
