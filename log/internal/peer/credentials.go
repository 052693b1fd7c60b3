package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
)

// The protocols of the node listener, as TLS negotiates them (ALPN).
const (
	nodeProtocol = "millrace-node"
	joinProtocol = "millrace-join"
	seedProtocol = "millrace-seed"
)

var (
	// ErrNotNode means that an address is served by something else, such as a Kafka listener.
	ErrNotNode = errors.New("no cluster node answers there: check that the address is that of --node-listen, not of --listen")
	// ErrUntrusted means that the other side's certificate does not verify.
	ErrUntrusted = errors.New("its certificate is not valid for this cluster")

	errNoCredentials = errors.New("this node has neither joined a cluster nor invited a node: if it replaces a member, it now serves as a separate cluster: stop it, and start it with an empty data directory and --seeds or --join")
)

// Credentials are a node's certificate and the authorities that it trusts. They are immutable.
type Credentials struct {
	Certificate tls.Certificate
	Authorities *x509.CertPool
	// External means that the operator supplies the certificates. These name a node's host,
	// whereas those of an Authority name its id.
	External bool
}

// Check reports whether other nodes would accept an external certificate from this address.
func (c *Credentials) Check(address string) error {
	chain, err := x509.ParseCertificates(slices.Concat(c.Certificate.Certificate...))
	if err != nil {
		return err
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if err := verify(chain, c.Authorities, usage); err != nil {
			return err
		}
	}
	return verifyHost(chain[0], address)
}

func (c *Credentials) clientConfig(protocol string) *tls.Config {
	config := clientConfig(protocol, func(chain []*x509.Certificate) error {
		return untrusted(verify(chain, c.Authorities, x509.ExtKeyUsageServerAuth))
	})
	config.Certificates = []tls.Certificate{c.Certificate}
	return config
}

// clientConfig returns a configuration that accepts the servers whose chain passes check.
func clientConfig(protocol string, check func(chain []*x509.Certificate) error) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, DynamicRecordSizingDisabled: true,
		// The standard verification needs a host name. VerifyConnection replaces it.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if s.NegotiatedProtocol != protocol {
				return ErrNotNode
			}
			return check(s.PeerCertificates)
		},
	}
}

func (c *Credentials) serverConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{nodeProtocol, joinProtocol}, DynamicRecordSizingDisabled: true,
		Certificates: []tls.Certificate{c.Certificate}, SessionTicketsDisabled: true, ClientAuth: tls.RequestClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			if s.NegotiatedProtocol == joinProtocol && !c.External {
				return nil // it comes for its certificate, and shows an invitation instead
			}
			return untrusted(verify(s.PeerCertificates, c.Authorities, x509.ExtKeyUsageClientAuth))
		},
	}
}

// Issuer returns the fingerprint of the Authority that has issued the certificate.
func (c *Credentials) Issuer() Fingerprint {
	chain := c.Certificate.Certificate
	return Authority{Certificate: chain[len(chain)-1]}.Fingerprint()
}

// checkName checks that a verified certificate belongs to the sender of a Hello.
func (c *Credentials) checkName(leaf *x509.Certificate, h Hello) error {
	if !c.External {
		if leaf.Subject.CommonName != nodeName(h.Node) {
			return fmt.Errorf("node %d has the certificate of %q: restore its data directory as a whole", h.Node, leaf.Subject.CommonName)
		}
		return nil
	}
	if err := verifyHost(leaf, h.Address); err != nil {
		return fmt.Errorf("the certificate of node %d does not match its address: %w", h.Node, err)
	}
	return nil
}

func verify(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) error {
	if len(chain) == 0 {
		return errors.New("no certificate was sent")
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: poolOf(chain[1:]...), KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

func verifyHost(leaf *x509.Certificate, address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	return leaf.VerifyHostname(host)
}

// untrusted wraps the error of a verification, if any, in ErrUntrusted.
func untrusted(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("%w, so it is probably a node of another cluster, or from before the authority was rotated: check its address and data directory", ErrUntrusted)
	}
	return fmt.Errorf("%w: %w", ErrUntrusted, err)
}

func poolOf(certificates ...*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return pool
}
