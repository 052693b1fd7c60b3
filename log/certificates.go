package log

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

// certificates are the files of a listener's TLS, as they were when they were last
// good.
//
// Certificates are replaced while the node runs: by a person, by certbot, by a
// Kubernetes secret that swaps a symbolic link. Watching for that with the system's
// help breaks in as many ways as there are to replace a file. So the files are looked
// at when a client comes, at most once in lookEvery:
//
//  1. What is served is always a certificate and a key that fit.
//  2. A change that cannot be read, a half-written file or one of a pair, leaves what
//     is served as it is and is said once; the next change is tried again.
//  3. One client at a time looks; the others take what there is and do not wait.
type certificates struct {
	files  TLSOptions
	logger *slog.Logger

	config    atomic.Pointer[tls.Config]
	lastCheck atomic.Int64 // Unix nanoseconds
	checking  atomic.Bool
	seen      [3]fileVersion // of who has set looking
	warned    time.Time      // likewise; when the log was last told that the certificate expires
}

// reloadInterval is the time in which a change is noticed.
const reloadInterval = time.Second

// expirySoon is when an operator is told that a certificate is about to end.
const expirySoon = 14 * 24 * time.Hour

// fileVersion tells versions of a file apart.
type fileVersion struct {
	modified time.Time
	size     int64
}

// loadCertificates reads the files for the first time.
func loadCertificates(files TLSOptions, logger *slog.Logger) (*certificates, error) {
	c := &certificates{files: files, logger: logger}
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

// current is the configuration for a handshake now.
func (c *certificates) current(now time.Time) *tls.Config {
	if now.UnixNano()-c.lastCheck.Load() >= int64(reloadInterval) && c.checking.CompareAndSwap(false, true) {
		c.reload(now)
		c.lastCheck.Store(now.UnixNano())
		c.checking.Store(false)
	}
	return c.config.Load()
}

// reload reads the files again if one has changed.
func (c *certificates) reload(now time.Time) {
	defer c.warnOfExpiry(now)
	versions := c.versions()
	if versions == c.seen {
		return
	}
	c.seen = versions
	config, err := c.load()
	if err != nil {
		c.logger.Error("the TLS files have changed and cannot be used: the node goes on with what it had", "error", err)
		return
	}
	c.config.Store(config)
	c.warned = time.Time{}
	c.logger.Info("TLS files read again", "certificate", c.files.CertFile, "expires", c.leaf().NotAfter)
}

// versions of the files; that of a file that is not there is zero.
func (c *certificates) versions() [3]fileVersion {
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

// load makes a configuration of the files. Sessions are resumed only under the
// configuration that they began with, so a new authority is asked about everybody.
func (c *certificates) load() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(c.files.CertFile, c.files.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("TLS certificate %s with key %s: %w", c.files.CertFile, c.files.KeyFile, err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	if !c.files.wantsClientCerts() {
		return config, nil
	}
	config.ClientAuth = tls.VerifyClientCertIfGiven
	if c.files.ClientCertificates == CertificatesRequire {
		config.ClientAuth = tls.RequireAndVerifyClientCert
	}
	pem, err := os.ReadFile(c.files.ClientCAFile)
	if err != nil {
		return nil, fmt.Errorf("authorities of clients' certificates: %w", err)
	}
	config.ClientCAs = x509.NewCertPool()
	if !config.ClientCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("authorities of clients' certificates: %w", errors.New(c.files.ClientCAFile+" has no certificate in PEM form"))
	}
	return config, nil
}

// warnOfExpiry tells the log once a day that the certificate is about to end.
func (c *certificates) warnOfExpiry(now time.Time) {
	if c.leaf().NotAfter.Sub(now) < expirySoon && now.Sub(c.warned) >= 24*time.Hour {
		c.warned = now
		c.logger.Warn("the TLS certificate expires soon, or has expired", "certificate", c.files.CertFile, "expires", c.leaf().NotAfter)
	}
}

// leaf is the certificate that is served.
func (c *certificates) leaf() *x509.Certificate { return c.config.Load().Certificates[0].Leaf }
