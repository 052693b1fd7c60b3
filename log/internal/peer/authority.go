package peer

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Key is a private key: an Ed25519 seed.
type Key [ed25519.SeedSize]byte

// NewKey returns a random key.
func NewKey() (k Key) {
	rand.Read(k[:]) // never fails
	return k
}

// Public returns the public key.
func (k Key) Public() ed25519.PublicKey { return k.signer().Public().(ed25519.PublicKey) }

func (k Key) signer() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(k[:]) }

// Fingerprint is the SHA-256 hash of an Authority's certificate.
type Fingerprint [sha256.Size]byte

// Authority is a cluster's built-in certificate authority.
//
// Its certificates are valid at any time, so neither a wrong clock nor a forgotten renewal can
// split a cluster. A node loses access by leaving the membership, which every handshake checks;
// a copy of the authority's key loses it when the authority is replaced.
type Authority struct {
	// Certificate is self-signed, in DER form.
	Certificate []byte
	Key         Key
}

// NewAuthority returns an authority with the given key.
func NewAuthority(key Key) (Authority, error) {
	t := template("Millrace cluster authority")
	t.IsCA = true
	t.MaxPathLenZero = true
	t.KeyUsage = x509.KeyUsageCertSign
	certificate, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key.signer())
	return Authority{Certificate: certificate, Key: key}, err
}

// Fingerprint returns the hash by which a joining node recognizes the cluster.
func (a Authority) Fingerprint() Fingerprint { return sha256.Sum256(a.Certificate) }

// Issue returns a node's chain: its new certificate followed by the authority's, in DER form.
func (a Authority) Issue(node int32, key ed25519.PublicKey) ([]byte, error) {
	parent, err := x509.ParseCertificate(a.Certificate)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's authority: %w", err)
	}
	t := template(nodeName(node))
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	leaf, err := x509.CreateCertificate(rand.Reader, t, parent, key, a.Key.signer())
	if err != nil {
		return nil, fmt.Errorf("issue the certificate of node %d: %w", node, err)
	}
	return append(leaf, a.Certificate...), nil
}

// NewCredentials returns the credentials for a chain that Authority.Issue has returned. They trust
// the chain's authority, and those with the certificates in alsoTrusted.
func NewCredentials(chain []byte, key Key, alsoTrusted ...[]byte) (*Credentials, error) {
	certificates, err := x509.ParseCertificates(chain)
	if err != nil {
		return nil, err
	}
	others, err := x509.ParseCertificates(slices.Concat(alsoTrusted...))
	if err != nil {
		return nil, err
	}
	if len(certificates) != 2 || !key.Public().Equal(certificates[0].PublicKey) {
		return nil, errors.New("the node's certificate does not match its key")
	}
	leaf, authority := certificates[0], certificates[1]
	return &Credentials{
		Certificate: tls.Certificate{Certificate: [][]byte{leaf.Raw, authority.Raw}, PrivateKey: key.signer(), Leaf: leaf},
		Authorities: poolOf(append(others, authority)...),
	}, nil
}

func template(name string) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, BasicConstraintsValid: true, NotBefore: time.Unix(0, 0),
		NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // no expiry: RFC 5280, 4.1.2.5
	}
}

func nodeName(node int32) string { return fmt.Sprintf("Millrace node %d", node) }
