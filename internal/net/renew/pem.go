package renew

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"runtime"
)

// maxPEMBytes is many times the size of a system's bundle of authorities.
const maxPEMBytes = 16 << 20

// KeyPair follows the files of a certificate chain and its key. It returns nil if neither is named.
func KeyPair(cert, key string, logger *slog.Logger) (*Value[*tls.Certificate], error) {
	if cert == "" && key == "" {
		return nil, nil
	}
	return New(cert+" and "+key, logger, func(in *Inputs) (*tls.Certificate, error) {
		chain, err := readPEM(in, cert)
		if err != nil {
			return nil, err
		}
		private, err := readPEM(in, key)
		if err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair(chain, private)
		return &pair, err
	})
}

// Authorities follows a bundle of CA certificates. For "" it returns nil, which stands for the system's.
func Authorities(path string, logger *slog.Logger) (*Value[*x509.CertPool], error) {
	if path == "" {
		return nil, nil
	}
	return addedTo(x509.NewCertPool(), path, logger)
}

// SystemAuthorities returns the system's authorities, with those that SSL_CERT_FILE gains later: Go reads that file
// only once. It returns nil if there is no such file to follow.
func SystemAuthorities() *Value[*x509.CertPool] {
	path := os.Getenv("SSL_CERT_FILE")
	if path == "" || runtime.GOOS != "linux" {
		return nil
	}
	system, err := x509.SystemCertPool()
	if err != nil {
		return nil
	}
	all, _ := addedTo(system, path, nil) // Go ignores an unusable file too
	return all
}

func addedTo(base *x509.CertPool, path string, logger *slog.Logger) (*Value[*x509.CertPool], error) {
	return New(path, logger, func(in *Inputs) (*x509.CertPool, error) {
		text, err := readPEM(in, path)
		if err != nil {
			return nil, err
		}
		pool := base.Clone()
		if !pool.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s has no certificate in PEM form", path)
		}
		return pool, nil
	})
}

// readPEM refuses a renewal that ends within a block. Go would skip that block, and so shorten a chain or bundle.
func readPEM(in *Inputs, path string) ([]byte, error) {
	text, err := in.File(path, maxPEMBytes)
	if len(text) > maxPEMBytes {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, maxPEMBytes>>20)
	}
	if last := bytes.LastIndex(text, []byte("\n-----BEGIN")); last >= 0 && in.Renewal {
		if block, _ := pem.Decode(text[last:]); block == nil {
			return nil, fmt.Errorf("%s ends within a PEM block", path)
		}
	}
	return text, err
}
