package peer

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

const (
	// joinTimeout bounds a join request, which includes a call back and a metadata commit.
	joinTimeout = 20 * time.Second
	// callBackTimeout bounds CallBack.
	callBackTimeout = 5 * time.Second
)

// HandleJoin serves CallJoin. The handler's caller is not a member and may be anybody.
func (n *Network) HandleJoin(handler func(ctx context.Context, request []byte) []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.join = handler
}

func (n *Network) serveJoin(ctx context.Context, t *tls.Conn) error {
	n.mu.Lock()
	handler := n.join
	n.mu.Unlock()
	if t.ConnectionState().NegotiatedProtocol == seedProtocol {
		handler = n.opts.Seed.answer
	}
	if handler == nil {
		return ErrNoHandler
	}
	return serveOnce(ctx, t, handler)
}

// serveOnce answers the only request of a connection.
func serveOnce(ctx context.Context, t *tls.Conn, handler func(context.Context, []byte) []byte) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	c := newConn(t)
	return exchange(ctx, c.socket, func() error {
		request, err := c.readFrame(nil, maxHandshakeBytes)
		if err != nil {
			return err
		}
		// Leave time to report that the handler ran out of it.
		ctx, cancel := context.WithTimeout(ctx, joinTimeout/2)
		defer cancel()
		return c.WriteFrame(handler(ctx, request))
	})
}

// CallJoin sends the request of a node that is not yet a member. It first verifies the member
// at address: with external if that is not nil, otherwise by the fingerprint of its Authority.
func CallJoin(ctx context.Context, address string, authority Fingerprint, external *Credentials, request []byte) (response []byte, err error) {
	config := clientConfig(joinProtocol, func(chain []*x509.Certificate) error {
		roots := poolOf()
		if root := chain[len(chain)-1]; sha256.Sum256(root.Raw) == authority {
			roots.AddCert(root)
		}
		return untrusted(verify(chain, roots, x509.ExtKeyUsageServerAuth))
	})
	if external != nil {
		config = external.clientConfig(joinProtocol)
	}
	err = visit(ctx, address, config, joinTimeout, func(t *tls.Conn) (err error) {
		if external != nil {
			if err := verifyHost(t.ConnectionState().PeerCertificates[0], address); err != nil {
				return untrusted(err)
			}
		}
		response, err = askOnce(t, request)
		return err
	})
	return response, err
}

// askOnce is the other side of serveOnce.
func askOnce(t *tls.Conn, request []byte) ([]byte, error) {
	c := newConn(t)
	if err := c.WriteFrame(request); err != nil {
		return nil, err
	}
	return c.readFrame(nil, maxHandshakeBytes)
}

// CallBack checks that the holder of a key can be reached at address; see AnswerCallBacks.
func CallBack(ctx context.Context, address string, key ed25519.PublicKey) error {
	config := clientConfig(joinProtocol, func(chain []*x509.Certificate) error {
		if !key.Equal(chain[0].PublicKey) {
			return errors.New("another node answers there")
		}
		return nil
	})
	return visit(ctx, address, config, callBackTimeout, func(*tls.Conn) error { return nil })
}

// AnswerCallBacks proves to everyone who connects to l that this node holds key, and serves
// seed unless that is nil. After stop, l is still open and ready for a Network.
func AnswerCallBacks(l *net.TCPListener, key Key, seed *Seed) (stop func(), err error) {
	self, err := selfSigned(key)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{joinProtocol}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{self},
		GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			if seed.wanted(h) {
				return seed.serverConfig(), nil
			}
			return nil, nil
		},
	}
	ctx, cancel := context.WithCancel(context.Background())
	var goroutines sync.WaitGroup
	var pending pendingConns
	goroutines.Go(func() {
		for ctx.Err() == nil {
			raw, err := l.Accept()
			if err != nil {
				_ = wait.For(ctx, acceptPause)
				continue
			}
			pending.add(raw)
			goroutines.Go(func() {
				defer pending.remove(raw)
				defer raw.Close()
				t := tls.Server(&socket{Conn: raw}, config) // the other side judges the outcome
				if t.HandshakeContext(ctx) == nil && t.ConnectionState().NegotiatedProtocol == seedProtocol {
					_ = serveOnce(ctx, t, seed.answer)
				}
			})
		}
	})
	return func() {
		cancel()
		_ = l.SetDeadline(time.Unix(1, 0)) // interrupts Accept
		goroutines.Wait()
		_ = l.SetDeadline(time.Time{})
	}, nil
}

func selfSigned(key Key) (tls.Certificate, error) {
	self, err := NewAuthority(key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("create a self-signed certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{self.Certificate}, PrivateKey: key.signer()}, nil
}

// visit runs f on a new TLS connection and closes it.
func visit(ctx context.Context, address string, config *tls.Config, timeout time.Duration, f func(*tls.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	raw, err := dialTCP(ctx, address)
	if err != nil {
		return err
	}
	defer raw.Close()
	return exchange(ctx, raw, func() error {
		t, err := secure(raw, config)
		if hungUp(err) { // as a Kafka listener without TLS does
			return ErrNotNode
		}
		if err != nil {
			return err
		}
		return f(t)
	})
}
