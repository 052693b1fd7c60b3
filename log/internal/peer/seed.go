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

	"github.com/millrace/millrace/internal/net/renew"
)

// ErrOtherSecret means that the other side does not have this node's secret.
var ErrOtherSecret = errors.New("it has another secret: give all nodes the same --node-secret-file")

// Seed asks and answers the nodes that share a secret, whether they are members or not.
//
// All of them derive the same key from the secret, and each side of a connection shows a
// certificate for that key. So TLS proves the secret in both directions and never sends it.
type Seed struct {
	key    *renew.Value[seedKey]
	answer func(ctx context.Context, request []byte) []byte
}

// seedKey is what a secret gives.
type seedKey struct {
	Key
	certificate tls.Certificate
}

// NewSeed returns a Seed that serves requests with answer. Anybody who connects can test guesses
// against the public key, so the secret must be long and random. It can change.
func NewSeed(secret func() []byte, answer func(ctx context.Context, request []byte) []byte) (*Seed, error) {
	key, err := renew.New("the nodes' secret", nil, func(in *renew.Inputs) (seedKey, error) {
		return deriveSeedKey(renew.Watch(in, func() string { return string(secret()) }))
	})
	return &Seed{key: key, answer: answer}, err
}

func deriveSeedKey(secret string) (seedKey, error) {
	derived, err := hkdf.Key(sha256.New, []byte(secret), nil, seedProtocol, len(Key{}))
	if err != nil {
		return seedKey{}, fmt.Errorf("derive a key from the secret: %w", err)
	}
	certificate, err := selfSigned(Key(derived))
	return seedKey{Key(derived), certificate}, err
}

// Ask sends a request to the Seed at address.
func (s *Seed) Ask(ctx context.Context, address string, request []byte) (response []byte, err error) {
	key := s.key.Get()
	config := clientConfig(seedProtocol, key.verify)
	config.Certificates = []tls.Certificate{key.certificate}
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
	key := s.key.Get()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{seedProtocol}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{key.certificate}, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(c tls.ConnectionState) error { return key.verify(c.PeerCertificates) },
	}
}

func (k seedKey) verify(chain []*x509.Certificate) error {
	if !k.Public().Equal(chain[0].PublicKey) {
		return ErrOtherSecret
	}
	return nil
}
