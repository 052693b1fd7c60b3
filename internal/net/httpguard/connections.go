package httpguard

import (
	"container/list"
	"net"
	"net/http"
	"sync"

	"github.com/millrace/millrace/internal/vfs"
)

// maxConnections bounds the memory of connections where the limit on open files is high.
const maxConnections = 16384

// process is the budget of all HTTP listeners, since the limit on open files is the process's.
var process = sync.OnceValue(func() *budget { return newBudget(min(vfs.MaxOpenFiles()/4, maxConnections)) })

// Limit returns a listener whose connections count towards the process's budget. It belongs below TLS.
func Limit(l net.Listener) net.Listener { return limited{l, process()} }

// Authorized keeps a request's connection from being evicted until done is called. It does nothing for a listener
// without Limit.
func Authorized(r *http.Request) (done func()) { return process().authorized(r) }

// budget bounds the connections of several listeners.
//
// To stop accepting at the limit would let silent connections keep all senders out. So a new connection evicts another:
//
//  1. A connection with an authorized request in progress is never evicted. If all have one, the new one is closed.
//  2. The oldest connection that has never had such a request goes first, as long as those take half of the budget.
//     A flood thus spares the connections that senders keep alive, and those cannot crowd out new senders.
//  3. Otherwise the connection goes whose last authorized request has ended first.
type budget struct {
	limit int

	mu              sync.Mutex
	open            map[endpoints]*conn
	anonymous, idle list.List // of *conn, oldest first
}

// endpoints identifies a connection by what a request knows of it.
type endpoints struct{ local, remote string }

type conn struct {
	net.Conn
	budget *budget
	ends   endpoints

	// These are guarded by budget.mu.
	requests int           // that are authorized and in progress
	place    *list.Element // its last one in anonymous or idle
}

func newBudget(limit int) *budget { return &budget{limit: limit, open: map[endpoints]*conn{}} }

// admit counts a new connection, and returns the one that the caller must close, if any. That can be c.
func (b *budget) admit(c *conn) (evicted *conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.open) >= b.limit {
		from := &b.anonymous
		if b.idle.Len() > 0 && b.anonymous.Len() < b.limit/2 {
			from = &b.idle
		}
		if from.Len() == 0 {
			return c
		}
		evicted = from.Front().Value.(*conn)
		b.forget(evicted)
	}
	b.open[c.ends], c.place = c, b.anonymous.PushBack(c)
	return evicted
}

func (b *budget) authorized(r *http.Request) (done func()) {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !ok {
		return func() {}
	}
	ends := endpoints{local.String(), r.RemoteAddr}
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.open[ends]
	if c == nil {
		return func() {}
	}
	c.requests++
	b.unlist(c)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if c.requests--; c.requests == 0 && b.open[ends] == c {
			c.place = b.idle.PushBack(c)
		}
	}
}

// forget and unlist require mu.
func (b *budget) forget(c *conn) {
	if b.open[c.ends] == c {
		delete(b.open, c.ends)
	}
	if c.place != nil {
		b.unlist(c)
	}
}

func (b *budget) unlist(c *conn) {
	b.anonymous.Remove(c.place) // a list ignores the elements of another
	b.idle.Remove(c.place)
}

type limited struct {
	net.Listener
	budget *budget
}

// Accept implements net.Listener.
func (l limited) Accept() (net.Conn, error) {
	for {
		plain, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &conn{Conn: plain, budget: l.budget, ends: endpoints{plain.LocalAddr().String(), plain.RemoteAddr().String()}}
		evicted := l.budget.admit(c)
		if evicted != nil {
			_ = evicted.Conn.Close() // its server notices that
		}
		if evicted != c {
			return c, nil
		}
	}
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.budget.mu.Lock()
	c.budget.forget(c)
	c.budget.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite lets net/http deliver a refusal to a client that is still sending.
func (c *conn) CloseWrite() error {
	if tcp, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return tcp.CloseWrite()
	}
	return nil
}
