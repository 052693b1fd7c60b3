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

// Listener configures how connections are accepted. It must not change while it is served.
type Listener struct {
	// Name identifies the listener in logs and between nodes.
	Name string
	// Advertised is the address given to clients; zero means the one each connected to.
	Advertised Endpoint
	// TLS returns the configuration for the next handshake; nil means plaintext.
	TLS func() *tls.Config
	// Principal maps a client certificate to User:name. It is required if TLS requests
	// certificates, and unused with SASL.
	Principal func(*x509.Certificate) (string, error)
	// Mechanisms are the enabled SASL mechanisms; none means no SASL.
	Mechanisms []sasl.Mechanism
	// Session is the time until a client must reauthenticate (KIP-368); 0 means never.
	Session time.Duration
}

// anonymous is the principal of a client that has not authenticated.
const anonymous = "User:ANONYMOUS"

// needsHandshake reports whether the listener uses TLS or SASL.
func (l *Listener) needsHandshake() bool { return l.TLS != nil || len(l.Mechanisms) > 0 }

// handshakeTLS performs the TLS handshake, if any. Without SASL, the client's certificate
// sets the principal.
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

// setPrincipal sets the principal of later requests.
func (c *conn) setPrincipal(principal string) {
	caller := *c.caller.Load()
	caller.Principal = principal
	c.caller.Store(&caller)
}

// handshakeError explains a failed TLS handshake to the operator.
func handshakeError(ctx context.Context, err error) error {
	var header tls.RecordHeaderError
	var alert *net.OpError
	switch {
	case errors.As(err, &header) && header.Conn != nil:
		return fmt.Errorf("the client does not speak TLS, which this listener requires (it began with %q)", header.RecordHeader[:])
	case errors.As(err, &alert) && isCertificateAlert(alert):
		return fmt.Errorf("TLS handshake: the client does not accept this node's certificate: give it the authority that signed it, and check the name it connects to: %w", err)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return errors.New("TLS handshake: the client was too slow")
	}
	return fmt.Errorf("TLS handshake: %w", err)
}

// isCertificateAlert reports whether the client sent an alert about a certificate (RFC
// 8446, section 6.2). crypto/tls has no type for these.
func isCertificateAlert(e *net.OpError) bool {
	return e.Op == "remote error" && strings.Contains(e.Err.Error(), "certificate")
}

// wrongProtocol returns an error if the frame's length looks like the start of TLS or HTTP.
func wrongProtocol(p wire.Prefix) error {
	switch uint32(p.Size) >> 8 {
	case 0x160301, 0x160303:
		return errors.New("the client speaks TLS, which this listener does not: use a listener with TLS, or turn it off in the client")
	case 'G'<<16 | 'E'<<8 | 'T', 'P'<<16 | 'O'<<8 | 'S', 'H'<<16 | 'E'<<8 | 'A':
		return errors.New("the client speaks HTTP; this is a port for Kafka clients")
	}
	return nil
}

// advertised returns this node's address for the client of nc.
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
