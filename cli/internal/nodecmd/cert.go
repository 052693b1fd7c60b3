package nodecmd

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
)

// Cert returns the commands that create certificates.
func Cert() *cobra.Command {
	c := &cobra.Command{
		Use:   "cert",
		Short: "Create certificates for development",
		Args:  term.NoArgs,
		RunE:  func(*cobra.Command, []string) error { return term.Usagef("cert needs init") },
	}
	c.AddCommand(certInit())
	return c
}

// certFlags holds the flags of cert init.
type certFlags struct {
	dir   string
	hosts []string
	user  string
}

func certInit() *cobra.Command {
	var f certFlags
	c := &cobra.Command{
		Use:   "init",
		Short: "Create a CA and sign a server and a client certificate",
		Long: `Create a private certificate authority (CA), a server certificate for localhost and
every --host, and a client certificate. Use them for development only: the CA's key
is stored unencrypted next to them. Existing files are never overwritten.`,
		Args: term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return f.make(c.OutOrStdout()) },
	}
	c.Flags().StringVar(&f.dir, "dir", "certs", "directory for the files")
	c.Flags().StringSliceVar(&f.hosts, "host", nil, "name or address that clients connect to, besides localhost, 127.0.0.1 and ::1; repeatable")
	c.Flags().StringVar(&f.user, "user", "client", "name in the client's certificate")
	return c
}

// Certificate lifetimes. The CA outlives the certificates it signs.
const (
	caLifetime   = 10 * 365 * 24 * time.Hour
	certLifetime = 365 * 24 * time.Hour
)

// identity is a certificate with its key.
type identity struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// make creates and writes the certificates, then prints how to use them.
func (f *certFlags) make(out io.Writer) error {
	ca, err := sign(template("Millrace development CA", caLifetime, 0), nil)
	if err != nil {
		return err
	}
	server := template("localhost", certLifetime, x509.ExtKeyUsageServerAuth)
	for _, host := range append([]string{"localhost", "127.0.0.1", "::1"}, f.hosts...) {
		if ip := net.ParseIP(host); ip != nil {
			server.IPAddresses = append(server.IPAddresses, ip)
		} else {
			server.DNSNames = append(server.DNSNames, host)
		}
	}
	serverID, err := sign(server, ca)
	if err != nil {
		return err
	}
	clientID, err := sign(template(f.user, certLifetime, x509.ExtKeyUsageClientAuth), ca)
	if err != nil {
		return err
	}
	if err := f.write(ca, serverID, clientID); err != nil {
		return err
	}
	_, err = io.WriteString(out, f.instructions())
	return err
}

// template returns a certificate template, for a CA if use is 0.
func template(name string, life time.Duration, use x509.ExtKeyUsage) *x509.Certificate {
	now := time.Now()
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, BasicConstraintsValid: true,
		NotBefore: now.Add(-time.Hour), NotAfter: now.Add(life), // allow for clock skew
	}
	if use == 0 {
		t.IsCA = true
		t.MaxPathLenZero = true
		t.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
		return t
	}
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{use}
	return t
}

// sign generates a key for t and signs t with ca, or self-signs it if ca is nil.
func sign(t *x509.Certificate, ca *identity) (*identity, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	if t.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)); err != nil {
		return nil, fmt.Errorf("generate a serial number: %w", err)
	}
	parent, signer := t, key
	if ca != nil {
		parent, signer = ca.cert, ca.key
	}
	der, err := x509.CreateCertificate(rand.Reader, t, parent, key.Public(), signer)
	if err != nil {
		return nil, fmt.Errorf("certificate of %s: %w", t.Subject.CommonName, err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("certificate of %s: %w", t.Subject.CommonName, err)
	}
	return &identity{cert, key}, nil
}

// write writes all files, or none if any already exists.
func (f *certFlags) write(ca, server, client *identity) error {
	files := []struct {
		name  string
		parts []*pem.Block
		mode  fs.FileMode
	}{
		{"ca.pem", []*pem.Block{ca.certBlock()}, 0o644},
		{"ca.key", []*pem.Block{ca.keyBlock()}, 0o600},
		{"server.pem", []*pem.Block{server.certBlock(), ca.certBlock()}, 0o644},
		{"server.key", []*pem.Block{server.keyBlock()}, 0o600},
		{"client.pem", []*pem.Block{client.certBlock()}, 0o644},
		{"client.key", []*pem.Block{client.keyBlock()}, 0o600},
		{"client-keystore.pem", []*pem.Block{client.keyBlock(), client.certBlock(), ca.certBlock()}, 0o600},
	}
	if err := os.MkdirAll(f.dir, 0o755); err != nil {
		return fmt.Errorf("create certificates: %w", err)
	}
	var existing []string
	for _, file := range files {
		if _, err := os.Lstat(filepath.Join(f.dir, file.name)); !errors.Is(err, fs.ErrNotExist) {
			existing = append(existing, file.name)
		}
	}
	if len(existing) > 0 {
		return fmt.Errorf("%s already contains %s: choose another --dir, or move the files away", f.dir, strings.Join(existing, ", "))
	}
	for _, file := range files {
		var text []byte
		for _, p := range file.parts {
			text = append(text, pem.EncodeToMemory(p)...)
		}
		if err := writeNew(filepath.Join(f.dir, file.name), text, file.mode); err != nil {
			return fmt.Errorf("create certificates: %w", err)
		}
	}
	return nil
}

// writeNew writes a file that must not exist yet.
func writeNew(name string, text []byte, mode fs.FileMode) error {
	w, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = w.Write(text)
	return errors.Join(err, w.Close())
}

func (i *identity) certBlock() *pem.Block {
	return &pem.Block{Type: "CERTIFICATE", Bytes: i.cert.Raw}
}

// keyBlock encodes the key as PKCS #8, the only format Java reads.
func (i *identity) keyBlock() *pem.Block {
	der, err := x509.MarshalPKCS8PrivateKey(i.key)
	if err != nil {
		panic(err) // a P-256 key always marshals
	}
	return &pem.Block{Type: "PRIVATE KEY", Bytes: der}
}

// instructions returns example commands that use the certificates.
func (f *certFlags) instructions() string {
	return strings.ReplaceAll(strings.ReplaceAll(`Created development certificates for a CA, a server and a client in DIR.

A node that requires client certificates (mutual TLS; the client is User:CN=WHO):
  millrace server --data data --listen ssl://localhost:9093 \
    --tls-cert DIR/server.pem --tls-key DIR/server.key --tls-client-ca DIR/ca.pem

A node that requires a user and a password:
  millrace server --data data --listen sasl_ssl://localhost:9093 \
    --tls-cert DIR/server.pem --tls-key DIR/server.key \
    --first-user admin --first-user-password-file admin.password

Clients of the first node:
  millrace topic list --brokers localhost:9093 --tls-ca DIR/ca.pem --tls-cert DIR/client.pem --tls-key DIR/client.key
  kcat -b localhost:9093 -L -X security.protocol=ssl -X ssl.ca.location=DIR/ca.pem \
    -X ssl.certificate.location=DIR/client.pem -X ssl.key.location=DIR/client.key
  Java: security.protocol=SSL
        ssl.truststore.type=PEM  ssl.truststore.location=DIR/ca.pem
        ssl.keystore.type=PEM    ssl.keystore.location=DIR/client-keystore.pem
`, "DIR", f.dir), "WHO", f.user)
}
