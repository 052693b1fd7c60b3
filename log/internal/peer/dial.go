package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"

	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/wait"
)

// greetStream is a stream that ends after the handshake.
const greetStream = "greet"

var errNoAddress = errors.New("its address is not known")

// notSent marks an error as ErrNotSent without changing its text.
type notSent struct{ error }

func (e notSent) Unwrap() []error { return []error{e.error, ErrNotSent} }

// Dial opens a connection to a node's handler for the named stream. ctx bounds only the dial.
// Every error wraps ErrNotSent.
func (n *Network) Dial(ctx context.Context, to int32, name string) (*Conn, error) {
	err := fmt.Errorf("connect to node %d: %w", to, errNoAddress)
	for _, address := range n.candidates(to) {
		var c *Conn
		if c, err = n.dial(ctx, to, address, name); err == nil {
			n.addresses.learn(to, address)
			n.events.reached(to)
			n.adopt(c)
			return c, nil
		}
		err = fmt.Errorf("connect to node %d at %s: %w", to, address, err)
		if ctx.Err() != nil || errors.Is(err, ErrNoHandler) || isFinal(err) || wait.Ready(n.closed) {
			return nil, notSent{err}
		}
	}
	if !errors.Is(err, errNoAddress) {
		n.events.failedToReach(to, err)
	}
	return nil, notSent{err}
}

// Probe checks that something listens at a node's address. ErrRefused proves that the node's
// process is gone; any other error proves nothing.
func (n *Network) Probe(ctx context.Context, node int32) error {
	err := errNoAddress
	for _, address := range n.candidates(node) {
		var raw net.Conn
		if raw, err = n.connect(ctx, node, address); err == nil {
			return raw.Close()
		}
		if !errors.Is(err, ErrRefused) {
			break
		}
	}
	return fmt.Errorf("probe node %d: %w", node, err)
}

func (n *Network) dial(ctx context.Context, to int32, address, stream string) (c *Conn, err error) {
	credentials := n.opts.Credentials()
	if credentials == nil {
		return nil, errNoCredentials
	}
	raw, err := n.connect(ctx, to, address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, n.opts.Timeout)
	defer cancel()
	err = exchange(ctx, raw, func() error {
		t, err := secure(raw, credentials.clientConfig(nodeProtocol))
		if err == nil {
			c, err = n.sayHello(t, credentials, to, stream)
		}
		return err
	})
	if hungUp(err) {
		err = fmt.Errorf("the other side ended the handshake, and its log may say why: %w", err)
	}
	return c, err
}

// connect opens a TCP connection. It gives up early because TCP doubles the pause between its
// attempts: a fresh dial notices a healed network sooner.
func (n *Network) connect(ctx context.Context, to int32, address string) (net.Conn, error) {
	if wait.Ready(n.closed) {
		return nil, ErrClosed
	}
	ctx, cancel := context.WithTimeout(ctx, n.opts.Timeout/2)
	defer cancel()
	raw, err := n.opts.Dial(ctx, to, address)
	if errno.Is(err, syscall.ECONNREFUSED) {
		return nil, ErrRefused
	}
	return raw, err
}

// greet repeats the handshake with a member until it succeeds. A node that only waited to be
// dialed would wait forever after changing its address or being removed.
func (n *Network) greet(ctx context.Context, node int32) {
	for n.members()[node] != "" {
		if c, err := n.Dial(ctx, node, greetStream); err == nil {
			c.fail(ErrClosed)
			return
		}
		if wait.For(ctx, n.opts.Timeout/ticksPerTimeout) != nil {
			return
		}
	}
}

func (n *Network) members() map[int32]string {
	if members := n.membership.Addresses(); len(members) > 0 {
		return members
	}
	return n.opts.Seeds
}

// candidates returns the addresses at which to try a node, the likeliest first.
func (n *Network) candidates(node int32) []string {
	if !wait.Ready(n.started) {
		return nil
	}
	both := []string{n.addresses.lookup(node), n.members()[node]}
	return slices.DeleteFunc(slices.Compact(both), func(a string) bool { return a == "" })
}

// addressBook remembers each node's address as of the last handshake. The metadata is not
// enough: the record of a new address may need that very node to commit or to deliver it.
type addressBook struct {
	mu      sync.Mutex
	working map[int32]string
}

func (b *addressBook) learn(node int32, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.working[node] = address
}

func (b *addressBook) lookup(node int32) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.working[node]
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// secure runs the client's side of the TLS handshake.
func secure(raw net.Conn, config *tls.Config) (*tls.Conn, error) {
	t := tls.Client(&socket{Conn: raw}, config)
	err := t.Handshake()
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" || notTLS {
		return nil, fmt.Errorf("%w (%v)", ErrNotNode, err)
	}
	return t, err
}

// exchange runs f, which uses raw, until ctx ends. It closes raw unless f succeeds.
func exchange(ctx context.Context, raw net.Conn, f func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	err := f()
	if !stop() {
		err = fmt.Errorf("no answer: %w", ctx.Err())
	}
	if err != nil {
		_ = raw.Close()
	}
	return err
}

// hungUp reports whether err means that the other side has closed the connection.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errno.Is(err, syscall.ECONNRESET, syscall.EPIPE)
}

// methodDialBack asks a member to greet the caller at the address in the request.
const methodDialBack = "dial-back"

// CheckAddress asks the other members to connect to this node's address. It returns an error
// if some have tried and none has succeeded. Members that do not answer prove nothing.
func (n *Network) CheckAddress(ctx context.Context) (err error) {
	if !wait.Ready(n.started) {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var asking sync.WaitGroup
	var first sync.Once
	for node := range n.members() {
		if node == n.opts.NodeID {
			continue
		}
		asking.Go(func() {
			switch failure, unanswered := n.Call(ctx, node, methodDialBack, []byte(n.opts.Address)); {
			case unanswered != nil:
			case len(failure) == 0:
				cancel()
			default:
				first.Do(func() { err = fmt.Errorf("node %d cannot reach this node at %s (%s)", node, n.opts.Address, failure) })
			}
		})
	}
	asking.Wait()
	if ctx.Err() != nil { // one has succeeded, or might have
		return nil
	}
	return err
}

// dialBack responds with the reason why it cannot reach the caller, or with nothing.
func (n *Network) dialBack(ctx context.Context, from int32, address []byte) ([]byte, error) {
	c, err := n.dial(ctx, from, string(address), greetStream)
	switch r, rejected := errors.AsType[*Rejection](err); {
	case err == nil:
		c.fail(ErrClosed)
		return nil, nil
	case ctx.Err() != nil, wait.Ready(n.closed):
		return nil, err
	case rejected && r.Retired: // since the call began; the handshake has said so, and the address is not to blame
		return nil, err
	case rejected, errors.Is(err, ErrUntrusted), errors.Is(err, ErrNotNode), hungUp(err):
		return []byte("something else answers there"), nil
	}
	return []byte(err.Error()), nil
}
