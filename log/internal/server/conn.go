package server

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/log/internal/wire"
)

// conn is one client connection: an optional TLS handshake, an optional SASL login, and
// then requests.
//
// Kafka handles and answers a connection's requests in order. One goroutine could do that,
// but a producer would then wait one disk sync per batch, and a disconnect would go
// unnoticed while a JoinGroup waits for minutes. So there are three:
//
//	reader --requests--> worker --replies--> writer
//	   ^                                       |
//	   '--------------- progress --------------'   until the login completes
//
// The reader reserves memory for frames, reads them and detects disconnects. The worker
// decodes and handles one request at a time; the response to a Produce stays pending. The
// writer waits for the responses in order and writes them. Each has its own type and file
// for its private state; conn is what they share.
//
// Invariants:
//
//  1. Requests take effect, and responses are written, in order of arrival.
//  2. Memory for a frame, except readAhead bytes, is reserved before it is read and held
//     until the request is decoded or, if it aliases the frame, handled. Memory for the
//     decoded request and its response is held from before decoding until after the write.
//  3. Both queues are bounded, and so is the time a peer may take for a frame or response.
//  4. All three goroutines have ended when serve returns.
//
// A connection ends in one of three ways. If the peer closes it or the server drains, the
// reader stops, requests already read are answered, and waiting handlers are canceled.
// After a protocol error or a failure of the worker or writer, everything stops (fail). An
// eviction or the end of Drain's context aborts it.
type conn struct {
	srv       *Server
	listener  *Listener
	raw       net.Conn        // as it was accepted
	nc        net.Conn        // raw, or TLS over it
	encrypted bool            // nc is TLS
	socket    syscall.RawConn // nc, if sendFile can write to it
	accepted  time.Time
	slot      *slot
	caller    atomic.Pointer[Caller]
	counts    *listenerStats

	requests     chan *frame
	replies      chan *reply
	progress     chan loginProgress // see reader.awaitLogin
	authDeadline time.Time          // for TLS and SASL together
	flow         flowControl
	answered     counter // replies that the writer has finished

	// handling cancels waiting handlers when the peer disconnects or the server drains.
	handling     context.Context
	stopHandling context.CancelFunc
	// replying ends when responses can no longer be written.
	replying     context.Context
	stopReplying context.CancelFunc

	failOnce sync.Once
}

// frame is a request that has been read but not decoded.
type frame struct {
	wire.Prefix
	api      API
	rest     []byte // the frame, starting at the client id
	mapped   bool   // rest is from mapBuffer
	raw      bool   // rest is a bare SASL token
	received time.Time
	reserved Reservation
}

// reply is a handled request in the writer's queue.
type reply struct {
	Request
	token       []byte // if not nil, a raw SASL token to send instead of a response
	correlation int32
	progress    *loginProgress // passed to the reader after the write; nil if it is not waiting
}

// newConn wraps an accepted connection. The caller must call serve or abort.
func (s *Server) newConn(nc net.Conn, listener *Listener) *conn {
	caller := Caller{Principal: anonymous, Host: host(nc.RemoteAddr()), Listener: listener.Name, Advertised: listener.advertised(nc)}
	limits := &s.opts.Limits
	c := &conn{
		srv: s, listener: listener, raw: nc, nc: nc, accepted: time.Now(), counts: s.listeners.get(listener.Name),
		requests: make(chan *frame, limits.Pipelined), replies: make(chan *reply, limits.Pipelined),
		progress: make(chan loginProgress, 1), authDeadline: time.Now().Add(limits.AuthTimeout),
	}
	c.caller.Store(&caller)
	c.flow.handled, c.answered = newCounter(), newCounter()
	c.flow.hasQuota.Store(s.opts.Quotas() != nil) // assumed until the client is known
	c.slot = &slot{host: caller.Host, subnet: subnetOf(caller.Host), counts: c.counts, evict: c.abort, unauthenticated: listener.needsHandshake()}
	c.handling, c.stopHandling = context.WithCancel(s.open)
	c.replying, c.stopReplying = context.WithCancel(s.flushing)
	return c
}

// serve runs the connection until it ends, and closes it.
func (c *conn) serve() {
	defer c.stopReplying()
	defer c.stopHandling()
	// Draining interrupts the reader; requests already read are still answered.
	defer context.AfterFunc(c.srv.open, func() { _ = c.raw.SetReadDeadline(time.Unix(1, 0)) })()
	// A drain that times out aborts the connection.
	defer context.AfterFunc(c.srv.flushing, c.abort)()

	if err := c.handshakeTLS(); err != nil {
		c.fail(err)
		return
	}
	c.socket = fileSocket(c.nc)
	login := c.srv.newLogin(c.listener)
	if login == nil {
		c.srv.slots.authenticate(c.slot, "", 0)
	}
	r := reader{conn: c, in: bufio.NewReaderSize(c.nc, readAhead), unauthenticated: login != nil}
	w := worker{conn: c, login: login, authenticated: login == nil}
	var wg sync.WaitGroup
	wg.Go(w.work)
	wg.Go(c.writeReplies)
	r.read()
	wg.Wait()
	_ = c.nc.Close()
}

// abort closes the connection immediately, without logging. Any goroutine may call it.
func (c *conn) abort() {
	c.stopHandling()
	c.stopReplying()
	_ = c.raw.Close()
}

// evict aborts the connection to free its resources, and logs the reason.
func (c *conn) evict(reason error) {
	c.failOnce.Do(func() {
		c.counts.failed.Add(1)
		c.srv.logClose(c.caller.Load(), reason)
	})
	c.abort()
}

// fail closes the connection because of err, once.
func (c *conn) fail(err error) {
	c.failOnce.Do(func() {
		if !c.isNormalEnd(err) {
			c.counts.failed.Add(1)
			c.srv.logClose(c.caller.Load(), err)
		}
		c.stopHandling()
		c.stopReplying()
		_ = c.nc.Close()
	})
}

var (
	// errIdle closes a connection after Limits.Idle.
	errIdle = errors.New("idle")
	// errLastResponse closes a connection after a response that carries the reason.
	errLastResponse = errors.New("last answer")
	// errAuthTimeout closes a connection after Limits.AuthTimeout.
	errAuthTimeout = errors.New("the client has not authenticated in time")
	// errSlowRequest and errSlowResponse evict a client whose memory others wait for.
	errSlowRequest  = errors.New("the client sends a request too slowly while others wait for its memory")
	errSlowResponse = errors.New("the client reads a response too slowly while others wait for its memory")
)

// isNormalEnd reports whether err stems from a disconnect, idleness or shutdown.
func (c *conn) isNormalEnd(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, errIdle) || errors.Is(err, errLastResponse) ||
		errno.Is(err, syscall.ECONNRESET, syscall.EPIPE) ||
		c.srv.open.Err() != nil || c.replying.Err() != nil
}
