// Package tlsfiles loads a server's TLS configuration from PEM files, and reloads it when they change.
package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"
)

// Files names the PEM files of a listener.
type Files struct {
	CertFile, KeyFile string
	ClientAuth        tls.ClientAuthType
	ClientCAFile      string // read if ClientAuth asks for certificates
}

// Certificates holds the last valid TLS configuration of a listener.
//
// Operators, certbot and Kubernetes (by swapping a symlink) replace certificates while the
// node runs, and file notifications do not catch every way of doing so. So the files are
// polled when a client connects, at most once per reloadInterval:
//
//  1. The served certificate and key always match.
//  2. An unusable change, such as a half-written file, is logged once and ignored; the next
//     change is tried again.
//  3. One handshake at a time checks the files; the others do not wait for it.
type Certificates struct {
	files  Files
	logger *slog.Logger

	config    atomic.Pointer[tls.Config]
	lastCheck atomic.Int64 // Unix nanoseconds
	checking  atomic.Bool
	seen      [3]fileVersion // owned by the goroutine that set checking
	warned    time.Time      // likewise; time of the last expiry warning
}

// reloadInterval is the minimum time between checks of the files.
const reloadInterval = time.Second

// expirySoon is how long before a certificate's expiry the warnings begin.
const expirySoon = 14 * 24 * time.Hour

// fileVersion detects changes of a file.
type fileVersion struct {
	modified time.Time
	size     int64
}

// Load reads the files for the first time.
func Load(files Files, logger *slog.Logger) (*Certificates, error) {
	c := &Certificates{files: files, logger: logger}
	c.seen = c.versions()
	config, err := c.load()
	if err != nil {
		return nil, err
	}
	c.config.Store(config)
	c.warnOfExpiry(time.Now())
	c.lastCheck.Store(time.Now().UnixNano())
	return c, nil
}

// Current returns the configuration for a handshake, reloading it if due.
func (c *Certificates) Current(now time.Time) *tls.Config {
	if now.UnixNano()-c.lastCheck.Load() >= int64(reloadInterval) && c.checking.CompareAndSwap(false, true) {
		c.reload(now)
		c.lastCheck.Store(now.UnixNano())
		c.checking.Store(false)
	}
	return c.config.Load()
}

// reload reads the files again if one has changed.
func (c *Certificates) reload(now time.Time) {
	defer c.warnOfExpiry(now)
	versions := c.versions()
	if versions == c.seen {
		return
	}
	c.seen = versions
	config, err := c.load()
	if err != nil {
		c.logger.Error("the TLS files have changed and cannot be used: the node keeps its current certificate", "error", err)
		return
	}
	c.config.Store(config)
	c.warned = time.Time{}
	c.logger.Info("TLS files reloaded", "certificate", c.files.CertFile, "expires", c.Leaf().NotAfter)
}

// versions returns the files' versions; a missing file's is zero.
func (c *Certificates) versions() [3]fileVersion {
	var all [3]fileVersion
	for i, name := range []string{c.files.CertFile, c.files.KeyFile, c.files.ClientCAFile} {
		if name == "" {
			continue
		}
		if info, err := os.Stat(name); err == nil {
			all[i] = fileVersion{info.ModTime(), info.Size()}
		}
	}
	return all
}

// load builds a configuration from the files. TLS sessions do not resume across
// configurations, so every client is verified against a new CA.
func (c *Certificates) load() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(c.files.CertFile, c.files.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("TLS certificate %s with key %s: %w", c.files.CertFile, c.files.KeyFile, err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	if config.ClientAuth = c.files.ClientAuth; config.ClientAuth == tls.NoClientCert {
		return config, nil
	}
	pem, err := os.ReadFile(c.files.ClientCAFile)
	if err != nil {
		return nil, fmt.Errorf("client CA file: %w", err)
	}
	config.ClientCAs = x509.NewCertPool()
	if !config.ClientCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("client CA file: %w", errors.New(c.files.ClientCAFile+" has no certificate in PEM form"))
	}
	return config, nil
}

// warnOfExpiry logs once a day that the certificate is about to expire.
func (c *Certificates) warnOfExpiry(now time.Time) {
	if c.Leaf().NotAfter.Sub(now) < expirySoon && now.Sub(c.warned) >= 24*time.Hour {
		c.warned = now
		c.logger.Warn("the TLS certificate expires soon, or has expired", "certificate", c.files.CertFile, "expires", c.Leaf().NotAfter)
	}
}

// Leaf returns the served certificate.
func (c *Certificates) Leaf() *x509.Certificate { return c.config.Load().Certificates[0].Leaf }
