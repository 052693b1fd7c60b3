package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/mailbox"
)

// The calls of a method share one stream, whose frames are:
//
//	kind uint8 | call id uint64 | body
const (
	kindRequest  = 1
	kindCancel   = 2 // the caller has stopped waiting
	kindResponse = 3
	kindError    = 4 // the body is the text of the handler's error
	kindBusy     = 5 // the handler was not run

	callHeaderBytes = 9
	maxBodyBytes    = MaxFrameBytes - callHeaderBytes

	// maxCalls bounds the running handlers per method and calling node: one for each client
	// connection that a node accepts by default.
	maxCalls = 4096
)

// RemoteError is the error that the other node's handler returned.
type RemoteError struct {
	Node    int32
	Message string
}

// Error returns the node and its message.
func (e *RemoteError) Error() string { return fmt.Sprintf("node %d: %s", e.Node, e.Message) }

// Handler answers a call. It may keep request. ctx ends when the caller stops waiting.
type Handler = func(ctx context.Context, from int32, request []byte) ([]byte, error)

// Handle serves the calls of a method, each on its own goroutine and so in no fixed order.
func (n *Network) Handle(method string, handler Handler) {
	n.HandleStream(method, func(ctx context.Context, c *Conn) { serveCalls(ctx, c, handler) })
}

// Call sends a request to a node's handler and returns the response. It does not keep request.
// See Network for what an error means.
func (n *Network) Call(ctx context.Context, to int32, method string, request []byte) ([]byte, error) {
	if len(request) > maxBodyBytes {
		return nil, notSent{fmt.Errorf("%s request of %d bytes: the limit is %d", method, len(request), maxBodyBytes)}
	}
	c := n.caller(route{to, method})
	select {
	case <-c.dialed:
	case <-ctx.Done():
		return nil, notSent{fmt.Errorf("connect to node %d: %w", to, ctx.Err())}
	}
	if c.err != nil {
		return nil, c.err
	}
	return c.call(ctx, request)
}

type route struct {
	node   int32
	method string
}

// caller returns the route's caller, and dials if there is no live one.
func (n *Network) caller(r route) *caller {
	n.mu.Lock()
	c := n.callers[r]
	if c != nil && !c.ended() {
		n.mu.Unlock()
		return c
	}
	c = &caller{dialed: make(chan struct{}), requests: make(chan message), canceled: make(chan struct{}, 1), waiting: map[uint64]chan message{}}
	n.callers[r] = c
	n.mu.Unlock()
	spawned := n.spawn(func(ctx context.Context) {
		c.conn, c.err = n.Dial(ctx, r.node, r.method)
		close(c.dialed)
		if c.err == nil {
			c.run()
		}
	})
	if !spawned {
		c.err = notSent{ErrClosed}
		close(c.dialed)
	}
	return c
}

// caller multiplexes calls over one connection. Its own goroutines dial, read and write, so a
// call can be abandoned at any moment without harming the others.
type caller struct {
	dialed   chan struct{} // closed once conn or err is set
	conn     *Conn
	err      error
	requests chan message  // unbuffered: a request that was not taken was not sent
	canceled chan struct{} // signals cancels

	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]chan message // nil once the connection has ended
	cancels []uint64
}

func (c *caller) ended() bool {
	return wait.Ready(c.dialed) && (c.err != nil || wait.Ready(c.conn.done))
}

func (c *caller) call(ctx context.Context, request []byte) ([]byte, error) {
	node := c.conn.Node()
	id, answer := c.begin()
	select {
	case c.requests <- message{kindRequest, id, append([]byte(nil), request...)}:
	case <-c.conn.done:
		return nil, notSent{fmt.Errorf("call node %d: %w", node, c.conn.err)}
	case <-ctx.Done():
		c.end(id)
		return nil, notSent{fmt.Errorf("call node %d: %w", node, ctx.Err())}
	}
	select {
	case m, ok := <-answer:
		switch {
		case !ok:
			return nil, fmt.Errorf("lost the connection to node %d: %w", node, c.conn.err)
		case m.kind == kindResponse:
			return m.body, nil
		case m.kind == kindBusy:
			return nil, notSent{fmt.Errorf("node %d is busy with %d such requests", node, maxCalls)}
		}
		return nil, &RemoteError{Node: node, Message: string(m.body)}
	case <-ctx.Done():
		c.cancel(id)
		return nil, fmt.Errorf("wait for node %d: %w", node, ctx.Err())
	}
}

// begin registers a call. Its channel gets the answer, or is closed with the connection.
func (c *caller) begin() (uint64, chan message) {
	answer := make(chan message, 1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastID++
	if c.waiting != nil {
		c.waiting[c.lastID] = answer
	}
	return c.lastID, answer
}

// end unregisters a call and returns its channel, or nil if the call has already ended.
func (c *caller) end(id uint64) chan message {
	c.mu.Lock()
	defer c.mu.Unlock()
	answer := c.waiting[id]
	delete(c.waiting, id)
	return answer
}

func (c *caller) cancel(id uint64) {
	c.mu.Lock()
	delete(c.waiting, id)
	c.cancels = append(c.cancels, id)
	c.mu.Unlock()
	mailbox.Notify(c.canceled)
}

// run delivers answers until the connection ends, then fails the remaining calls.
func (c *caller) run() {
	var writer sync.WaitGroup
	writer.Go(c.write)
	for {
		m, err := readMessage(c.conn)
		if err != nil {
			break
		}
		if answer := c.end(m.id); answer != nil {
			answer <- m
		}
	}
	writer.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, answer := range c.waiting {
		close(answer)
	}
	c.waiting = nil
}

func (c *caller) write() {
	for {
		select {
		case m := <-c.requests:
			m.writeTo(c.conn)
		case <-c.canceled:
			c.mu.Lock()
			ids := c.cancels
			c.cancels = nil
			c.mu.Unlock()
			for _, id := range ids {
				message{kind: kindCancel, id: id}.writeTo(c.conn)
			}
		case <-c.conn.done:
			return
		}
	}
}

// serveCalls runs handler for each request on c, until c ends.
func serveCalls(ctx context.Context, c *Conn, handler Handler) {
	var (
		handlers sync.WaitGroup
		mu       sync.Mutex
		running  = map[uint64]context.CancelFunc{}
	)
	defer handlers.Wait()
	for {
		m, err := readMessage(c)
		if err != nil {
			return
		}
		mu.Lock()
		cancel, count := running[m.id], len(running)
		mu.Unlock()
		switch {
		case m.kind == kindCancel && cancel != nil:
			cancel()
		case m.kind != kindRequest:
		case cancel != nil:
			c.fail(fmt.Errorf("call id %d is in use", m.id))
		case count >= maxCalls:
			message{kind: kindBusy, id: m.id}.writeTo(c)
		default:
			ctx, cancel := context.WithCancel(ctx)
			mu.Lock()
			running[m.id] = cancel
			mu.Unlock()
			handlers.Go(func() {
				defer cancel()
				m.answer(handler(ctx, c.Node(), m.body)).writeTo(c)
				mu.Lock()
				defer mu.Unlock()
				delete(running, m.id)
			})
		}
	}
}

// message is a frame of a method's stream.
type message struct {
	kind byte
	id   uint64
	body []byte
}

func readMessage(c *Conn) (message, error) {
	frame, err := c.ReadFrame(nil)
	if err != nil {
		return message{}, err
	}
	if len(frame) < callHeaderBytes {
		return message{}, c.fail(errors.New("received a frame without a call header"))
	}
	return message{frame[0], binary.BigEndian.Uint64(frame[1:]), frame[callHeaderBytes:]}, nil
}

// answer returns the message that carries a handler's result for the request m.
func (m message) answer(response []byte, err error) message {
	if len(response) > maxBodyBytes {
		err = fmt.Errorf("response of %d bytes: the limit is %d", len(response), maxBodyBytes)
	}
	if err != nil {
		return message{kindError, m.id, []byte(err.Error())}
	}
	return message{kindResponse, m.id, response}
}

// writeTo sends m. A failure ends the connection, which its reader notices.
func (m message) writeTo(c *Conn) {
	header := [callHeaderBytes]byte{m.kind}
	binary.BigEndian.PutUint64(header[1:], m.id)
	_ = c.WriteFrame(header[:], m.body)
}
