package peer

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
)

// ErrOtherSecret means that the other side does not have this node's secret.
var ErrOtherSecret = errors.New("it has another secret: give all nodes the same --node-secret-file")

// Seed asks and answers the nodes that share a secret, whether they are members or not.
//
// All of them derive the same key from the secret, and each side of a connection shows a
// certificate for that key. So TLS proves the secret in both directions and never sends it.
type Seed struct {
	key         Key
	certificate tls.Certificate
	answer      func(ctx context.Context, request []byte) []byte
}

// NewSeed returns a Seed that serves requests with answer. Anybody who connects can test guesses
// against the public key, so the secret must be long and random.
func NewSeed(secret []byte, answer func(ctx context.Context, request []byte) []byte) (*Seed, error) {
	derived, err := hkdf.Key(sha256.New, secret, nil, seedProtocol, len(Key{}))
	if err != nil {
		return nil, fmt.Errorf("derive a key from the secret: %w", err)
	}
	s := &Seed{key: Key(derived), answer: answer}
	s.certificate, err = selfSigned(s.key)
	return s, err
}

// Ask sends a request to the Seed at address.
func (s *Seed) Ask(ctx context.Context, address string, request []byte) (response []byte, err error) {
	config := clientConfig(seedProtocol, s.verify)
	config.Certificates = []tls.Certificate{s.certificate}
	err = visit(ctx, address, config, joinTimeout, func(t *tls.Conn) (err error) {
		response, err = askOnce(t, request)
		return err
	})
	return response, err
}

// wanted reports whether a caller asks for s, which may be nil.
func (s *Seed) wanted(h *tls.ClientHelloInfo) bool {
	return s != nil && slices.Contains(h.SupportedProtos, seedProtocol)
}

func (s *Seed) serverConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{seedProtocol}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{s.certificate}, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(c tls.ConnectionState) error { return s.verify(c.PeerCertificates) },
	}
}

func (s *Seed) verify(chain []*x509.Certificate) error {
	if !s.key.Public().Equal(chain[0].PublicKey) {
		return ErrOtherSecret
	}
	return nil
}
