package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/millrace/millrace/log/internal/sasl"
	"github.com/millrace/millrace/log/internal/wire"
)

// Listener is how clients come in at an address. It is not changed while it is
// served.
type Listener struct {
	// Name tells the listeners of a node apart, in logs and between nodes.
	Name string
	// Advertised is where clients that came in here are told to connect; zero means
	// the address that each came to.
	Advertised Endpoint
	// TLS gives the configuration of the next handshake; nil means no TLS. The
	// configuration says whether clients show certificates.
	TLS func() *tls.Config
	// Principal says who has shown a certificate, as User:name. It is needed where
	// TLS asks for certificates, and not asked where there are Mechanisms.
	Principal func(*x509.Certificate) (string, error)
	// Mechanisms are what clients authenticate with before anything else; none means
	// that they do not.
	Mechanisms []sasl.Mechanism
	// Session is how long an authentication holds before the client must renew it on
	// the same connection (KIP-368); 0 means as long as the connection.
	Session time.Duration
}

// anonymous is who has not authenticated.
const anonymous = "User:ANONYMOUS"

// needsHandshake reports whether a client has to do something before it is let in.
func (l *Listener) needsHandshake() bool { return l.TLS != nil || len(l.Mechanisms) > 0 }

// handshakeTLS does the TLS handshake, if the listener has one, and learns from it who the
// client is.
func (c *conn) handshakeTLS() error {
	if c.listener.TLS == nil {
		return nil
	}
	t := tls.Server(c.raw, c.listener.TLS())
	ctx, cancel := context.WithDeadline(c.handling, c.authDeadline)
	defer cancel()
	if err := t.HandshakeContext(ctx); err != nil {
		return handshakeError(ctx, err)
	}
	c.nc, c.encrypted = t, true
	certificates := t.ConnectionState().PeerCertificates
	if len(certificates) == 0 || len(c.listener.Mechanisms) > 0 {
		return nil
	}
	principal, err := c.listener.Principal(certificates[0])
	if err != nil {
		return fmt.Errorf("the client's certificate: %w", err)
	}
	c.setPrincipal(principal)
	c.srv.logLogin(c.caller.Load(), nil, "by", "certificate", "serial", certificates[0].SerialNumber)
	return nil
}

// setPrincipal says who the client is from now on.
func (c *conn) setPrincipal(principal string) {
	caller := *c.caller.Load()
	caller.Principal = principal
	c.caller.Store(&caller)
}

// handshakeError says in words what went wrong in a handshake.
func handshakeError(ctx context.Context, err error) error {
	var header tls.RecordHeaderError
	var alert *net.OpError
	switch {
	case errors.As(err, &header) && header.Conn != nil:
		return fmt.Errorf("the client does not speak TLS, which this listener demands (it began with %q)", header.RecordHeader[:])
	case errors.As(err, &alert) && isCertificateAlert(alert):
		return fmt.Errorf("TLS handshake: the client does not accept this node's certificate: give it the authority that signed it, and check the name it connects to: %w", err)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return errors.New("TLS handshake: the client was too slow")
	}
	return fmt.Errorf("TLS handshake: %w", err)
}

// isCertificateAlert tells the client's alerts that are about a certificate (RFC 8446,
// section 6.2). crypto/tls gives them no type of their own.
func isCertificateAlert(e *net.OpError) bool {
	return e.Op == "remote error" && strings.Contains(e.Err.Error(), "certificate")
}

// wrongProtocol guesses at what a client speaks whose first four bytes are no length of
// a request; nil if there is nothing to guess.
func wrongProtocol(p wire.Prefix) error {
	switch uint32(p.Size) >> 8 {
	case 0x160301, 0x160303:
		return errors.New("the client speaks TLS, which this listener does not: use a listener with TLS, or turn it off in the client")
	case 'G'<<16 | 'E'<<8 | 'T', 'P'<<16 | 'O'<<8 | 'S', 'H'<<16 | 'E'<<8 | 'A':
		return errors.New("the client speaks HTTP; this is a port for Kafka clients")
	}
	return nil
}

// advertised is the address that a connection came to.
func (l *Listener) advertised(nc net.Conn) Endpoint {
	if l.Advertised != (Endpoint{}) {
		return l.Advertised
	}
	return endpoint(nc.LocalAddr())
}

// Endpoint is where clients connect to a node.
type Endpoint struct {
	Host string
	Port int32
}

func host(a net.Addr) string {
	h, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return h
}

func endpoint(a net.Addr) Endpoint {
	if t, ok := a.(*net.TCPAddr); ok {
		return Endpoint{t.IP.String(), int32(t.Port)}
	}
	return Endpoint{Host: a.String()}
}
