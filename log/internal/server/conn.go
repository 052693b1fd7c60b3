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

	"github.com/millrace/millrace/log/internal/wire"
)

// conn is one client connection: a TLS handshake, if the listener has one, and then
// requests, of which the first are SASL's where the listener demands that (see login).
//
// Kafka promises that the requests of a connection are handled, and answered, in
// order. One goroutine that reads, handles and writes would be enough for that, but
// then a producer waits a disk sync for each batch, and nobody notices that a
// client has gone while its JoinGroup waits for minutes. So there are three:
//
//	reader --requests--> worker --replies--> writer
//	   ^                                       |
//	   '--------------- progress --------------'   of who is not inside yet
//
// The reader pays for frames and reads them; it notices when the peer is gone. The
// worker decodes and handles, one request at a time; for a Produce it hands on a
// promise instead of a response. The writer waits for the promises in order and
// writes. Each has a file and what only it may touch in a type of its own; conn is
// what they share.
//
// Invariants:
//
//  1. Requests take effect in the order in which they came, and responses leave in it.
//  2. Memory for a frame's bytes, but for readAhead of them, is reserved before they are
//     read, until the request is decoded or, if that refers to them, handled; nothing
//     refers to them after that. Memory for what it decodes to and for its answer is
//     reserved before it is decoded, until the answer has left.
//  3. Both queues are bounded, and so is the time a peer may take over a frame or
//     a response.
//  4. All three goroutines end when serve returns.
//
// A connection ends in one of three ways. The reader finds that the peer has closed or
// broken a rule, or that the node closes: it reads no more, what it has read is still
// answered, and handlers that wait give up. Or the worker or the writer fails: nothing
// can be answered any more, and everything stops (fail). Or a node that waits no longer
// cuts it.
type conn struct {
	srv       *Server
	listener  *Listener
	raw       net.Conn // as it was accepted
	nc        net.Conn // raw, or TLS over it
	encrypted bool     // it is TLS
	slot      *slot
	caller    atomic.Pointer[Caller]
	counts    *listenerStats

	requests     chan *frame
	replies      chan *reply
	progress     chan loginProgress // see reader.awaitLogin
	authDeadline time.Time          // who is not inside by then is cut
	flow         flowControl
	answered     counter // replies that the writer is through with

	// handling ends when nobody can want an answer any more: the peer is gone or the
	// node closes. Handlers that wait give up then.
	handling     context.Context
	stopHandling context.CancelFunc
	// replying ends when an answer cannot be sent any more.
	replying     context.Context
	stopReplying context.CancelFunc

	failOnce sync.Once
}

// frame is a request that has been read but not decoded.
type frame struct {
	wire.Prefix
	api      API
	rest     []byte // of the frame, from the client id on
	mapped   bool   // rest is from mapBuffer
	raw      bool   // rest is a SASL token and all there is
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

// newConn is a connection that was accepted. It is either served or cut.
func (s *Server) newConn(nc net.Conn, listener *Listener) *conn {
	caller := Caller{Principal: anonymous, Host: host(nc.RemoteAddr()), Listener: listener.Name, Advertised: listener.advertised(nc)}
	limits := &s.opts.Limits
	c := &conn{
		srv: s, listener: listener, raw: nc, nc: nc, counts: s.listeners.get(listener.Name),
		requests: make(chan *frame, limits.Pipelined), replies: make(chan *reply, limits.Pipelined),
		progress: make(chan loginProgress, 1), authDeadline: time.Now().Add(limits.AuthTimeout),
	}
	c.caller.Store(&caller)
	c.flow.handled, c.answered = newCounter(), newCounter()
	c.flow.hasQuota.Store(s.opts.Quotas() != nil) // until it is known of whom
	c.slot = &slot{host: caller.Host, subnet: subnetOf(caller.Host), counts: c.counts, evict: c.abort, unauthenticated: listener.needsHandshake()}
	c.handling, c.stopHandling = context.WithCancel(s.open)
	c.replying, c.stopReplying = context.WithCancel(s.flushing)
	return c
}

// serve serves the connection until the peer closes it, breaks a rule or the broker
// drains, and closes it.
func (c *conn) serve() {
	defer c.stopReplying()
	defer c.stopHandling()
	// A closing node stops reading here; what was read is still answered.
	defer context.AfterFunc(c.srv.open, func() { _ = c.raw.SetReadDeadline(time.Unix(1, 0)) })()
	// A node that waits no longer cuts the connection.
	defer context.AfterFunc(c.srv.flushing, c.abort)()

	if err := c.handshakeTLS(); err != nil {
		c.fail(err)
		return
	}
	login := c.srv.newLogin(c.listener)
	if login == nil {
		c.srv.slots.authenticate(c.slot, "", 0)
	}
	r := reader{conn: c, in: bufio.NewReaderSize(c.nc, readAhead), unauthenticated: login != nil}
	w := worker{conn: c, login: login, authenticated: login == nil}
	var wg sync.WaitGroup
	wg.Go(w.work)
	wg.Go((&writer{conn: c}).write)
	r.read()
	wg.Wait()
	_ = c.nc.Close()
}

// abort ends the connection at once and says nothing of it. Any goroutine may call it.
func (c *conn) abort() {
	c.stopHandling()
	c.stopReplying()
	_ = c.raw.Close()
}

// evict ends the connection at once in favour of others, and says why.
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
	// errIdle ends a connection that has asked nothing for long.
	errIdle = errors.New("idle")
	// errLastResponse ends a connection behind an answer that says why.
	errLastResponse = errors.New("last answer")
	// errAuthTimeout ends a connection that is not inside in time.
	errAuthTimeout = errors.New("the client has not authenticated in time")
	// errSlowRequest and errSlowAnswer end a connection in favour of those who wait for
	// its memory.
	errSlowRequest  = errors.New("the client sends a request too slowly while others wait for the memory that it takes")
	errSlowResponse = errors.New("the client takes an answer too slowly while others wait for the memory that it takes")
)

// isNormalEnd tells whether an error is a connection's normal end: the peer has closed or
// been idle, or the node is closing.
func (c *conn) isNormalEnd(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, errIdle) || errors.Is(err, errLastResponse) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		c.srv.open.Err() != nil || c.replying.Err() != nil
}
