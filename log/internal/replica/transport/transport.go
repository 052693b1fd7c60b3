// Package transport carries the fetches and answers of package replication between nodes.
// It decides nothing about a partition.
package transport

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/log/internal/peer"
)

// The names of the streams. A new layout of frames needs new names.
const (
	inSyncStream  = "replicate/1"
	catchUpStream = "catch-up/1"
)

// Key identifies a partition.
type Key struct {
	Topic [16]byte
	Index int32
}

// Options configures a Transport. All fields are required.
type Options struct {
	Peers *peer.Network
	// Source returns the partition if this node leads it, and nil otherwise.
	Source func(Key) Source
	// SendRate and ReceiveRate return the bytes per second that this node may spend on the
	// backlog of replicas that are catching up.
	SendRate, ReceiveRate func() int64
	Logger                *slog.Logger
}

// Transport is a node's end of all replication traffic. It is safe for concurrent use.
//
// Kafka's follower sends one request for all its partitions and waits for the response, so
// an acknowledgement can wait behind a long poll. Here each partition has its own waiting
// fetch, and both directions flow independently. A follower opens two connections to each
// node that it follows:
//
//	in sync      fetches -->    <-- answers that the high watermark waits for
//	catching up  grants  -->    <-- one frame of throttled answers per grant
//
// The rules:
//
//  1. A frame holds the partitions that became ready while the last one was written. Its
//     cost depends on those alone; an idle partition causes no traffic.
//  2. The leader picks the connection for each answer, so a follower leaves the throttle
//     as soon as the high watermark waits for it.
//  3. The two connections end together. The follower then sends all its fetches again.
//  4. The throttle counts only the backlog. What producers add meanwhile is free, so a
//     follower can catch up with a partition that grows faster than the rate.
type Transport struct {
	o                  Options
	sending, receiving throttle
	bytesIn, bytesOut  atomic.Int64
	fetchID            atomic.Uint64
	work               sync.WaitGroup

	mu       sync.Mutex
	sessions map[int32]*session // by follower
	links    map[int32]*link    // by leader
	closed   bool
}

// New returns a Transport that serves followers.
func New(o Options) *Transport {
	t := &Transport{o: o, sessions: map[int32]*session{}, links: map[int32]*link{}}
	t.sending.rate, t.receiving.rate = o.SendRate, o.ReceiveRate
	o.Peers.HandleStream(inSyncStream, t.serveInSync)
	o.Peers.HandleStream(catchUpStream, t.serveCatchUp)
	return t
}

// Bytes returns the size of all batches received and sent.
func (t *Transport) Bytes() (in, out int64) { return t.bytesIn.Load(), t.bytesOut.Load() }

// Close ends all connections. No Source or Sink is called after it returns.
func (t *Transport) Close() {
	t.mu.Lock()
	t.closed = true
	for _, s := range t.sessions {
		s.conn.Close()
	}
	for _, l := range t.links {
		l.stop()
	}
	t.mu.Unlock()
	t.work.Wait()
}

// serveInSync runs a follower's session in place of its previous one.
func (t *Transport) serveInSync(_ context.Context, conn *peer.Conn) {
	s := newSession(t, conn)
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return
	}
	previous := t.sessions[conn.Node()]
	t.sessions[conn.Node()] = s
	t.work.Add(1)
	t.mu.Unlock()
	defer t.work.Done()
	if previous != nil {
		previous.conn.Close()
		<-previous.unsubscribed
	}
	t.work.Go(s.sendInSync)
	t.report(conn.Node(), s.receive())
}

// serveCatchUp adds the second connection to a follower's session.
func (t *Transport) serveCatchUp(_ context.Context, conn *peer.Conn) {
	t.mu.Lock()
	s := t.sessions[conn.Node()]
	if t.closed || s == nil || s.paired {
		t.mu.Unlock()
		return
	}
	s.paired = true
	t.work.Add(1)
	t.mu.Unlock()
	defer t.work.Done()
	t.work.Go(func() { closeTogether(s.conn, conn) })
	t.report(conn.Node(), s.sendThrottled(conn))
}

// report logs why a connection ended, unless that was the network, which package peer reports.
func (t *Transport) report(node int32, err error) {
	if errors.Is(err, errMalformed) {
		t.o.Logger.Error("closed a replication connection: check that both nodes run compatible versions", "node", node, "error", err)
	}
}

// closeTogether closes both connections when one ends.
func closeTogether(a, b *peer.Conn) {
	select {
	case <-a.Done():
	case <-b.Done():
	}
	a.Close()
	b.Close()
}
