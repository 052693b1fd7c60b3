package renew

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
)

// TLS is one side of encrypted connections. It is safe for concurrent use.
//
// Each connection gets an ordinary configuration, so that crypto/tls itself verifies chains and names.
type TLS struct {
	Pair        *Value[*tls.Certificate] // nil for none
	Authorities *Value[*x509.CertPool]   // of the other side; nil for the system's
	ServerName  string                   // for a client
	ClientAuth  tls.ClientAuthType       // for a server

	last atomic.Pointer[configured]
}

type configured struct {
	pair   *tls.Certificate
	config *tls.Config
}

// Config returns the configuration of a new connection, which the caller must not change. It is the same until a
// file is renewed. Sessions do not resume across configurations, so every peer is verified against a new CA.
func (t *TLS) Config() *tls.Config {
	pair, pool := t.Pair.Get(), t.Authorities.Get()
	if last := t.last.Load(); last != nil && last.pair == pair && last.config.RootCAs == pool {
		return last.config
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: t.ServerName, RootCAs: pool, ClientCAs: pool, ClientAuth: t.ClientAuth}
	if pair != nil {
		config.Certificates = []tls.Certificate{*pair}
	}
	t.last.Store(&configured{pair, config})
	return config
}

// Outcome takes the result of a client's attempt to connect, and returns it. If a server that was trusted no longer
// is, the file of authorities may be about to follow. The error then loses its type, so that it counts as an outage.
func (t *TLS) Outcome(err error) error {
	if err == nil {
		t.Authorities.Accepted()
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && t.Authorities.Refused() {
		return fmt.Errorf("%v; renew the server's certificate, or add its authority to %s", untrusted, t.Authorities.name)
	}
	return err
}

// Serve is tls.NewListener with the Config of the moment. Under GetConfigForClient, sessions would outlive it.
func (t *TLS) Serve(plain net.Listener) net.Listener { return encrypting{plain, t} }

type encrypting struct {
	net.Listener
	files *TLS
}

func (l encrypting) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tls.Server(conn, l.files.Config()), nil
}
