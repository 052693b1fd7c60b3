package objectstore

import (
	"context"
	"crypto/tls"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/internal/storage/progress"
	"github.com/millrace/millrace/internal/wait"
)

// watchSendQueue returns the context for a request, and reports progress while the peer acknowledges its bytes.
// The kernel takes megabytes at once, which a slow link then carries for minutes.
func watchSendQueue(ctx context.Context) (_ context.Context, stop func()) {
	var conn atomic.Pointer[net.Conn]
	var polling sync.WaitGroup
	sending, cancel := context.WithCancel(ctx)
	polling.Go(func() {
		for was := 0; wait.For(sending, time.Second) == nil; {
			if c := conn.Load(); c != nil {
				if queued := unacknowledged(*c); queued != was {
					was = queued
					progress.Report(ctx)
				}
			}
		}
	})
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { conn.Store(&got.Conn) }}
	return httptrace.WithClientTrace(ctx, trace), func() {
		cancel()
		polling.Wait()
	}
}

// unacknowledged returns the bytes in a connection's send queue, or 0 if that is unknown.
func unacknowledged(c net.Conn) (bytes int) {
	switch c := c.(type) {
	case *tls.Conn:
		return unacknowledged(c.NetConn())
	case bulkConn:
		return unacknowledged(c.Conn)
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { bytes, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
		}
	}
	return bytes
}
