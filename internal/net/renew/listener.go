package renew

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// expirySoon is how long before a certificate's expiry the warnings begin.
const expirySoon = 14 * 24 * time.Hour

// ListenerFiles names the PEM files of a listener.
type ListenerFiles struct {
	CertFile, KeyFile string // both are required
	ClientAuth        tls.ClientAuthType
	ClientCAFile      string // required if ClientAuth asks for certificates
}

// Listener is the TLS of a node's listener, which also warns before its certificate expires.
type Listener struct {
	tls    TLS
	files  ListenerFiles
	logger *slog.Logger
	warned atomic.Pointer[expiryWarning]
}

type expiryWarning struct {
	of *x509.Certificate
	at time.Time
}

// NewListener reads the files for the first time.
func NewListener(files ListenerFiles, logger *slog.Logger) (_ *Listener, err error) {
	l := &Listener{tls: TLS{ClientAuth: files.ClientAuth}, files: files, logger: logger}
	if l.tls.Pair, err = KeyPair(files.CertFile, files.KeyFile, logger); err != nil {
		return nil, fmt.Errorf("TLS certificate %s with key %s: %w", files.CertFile, files.KeyFile, err)
	}
	if files.ClientAuth != tls.NoClientCert { // never by the system's authorities
		if l.tls.Authorities, err = addedTo(x509.NewCertPool(), files.ClientCAFile, logger); err != nil {
			return nil, fmt.Errorf("client CA file: %w", err)
		}
	}
	l.warnOfExpiry(l.Leaf())
	return l, nil
}

// Config returns the configuration for a handshake; see TLS.Config.
func (l *Listener) Config() *tls.Config {
	config := l.tls.Config()
	l.warnOfExpiry(config.Certificates[0].Leaf)
	return config
}

// Leaf returns the served certificate.
func (l *Listener) Leaf() *x509.Certificate { return l.tls.Pair.Get().Leaf }

// warnOfExpiry logs once a day that a certificate is about to expire.
func (l *Listener) warnOfExpiry(leaf *x509.Certificate) {
	last := l.warned.Load()
	if time.Until(leaf.NotAfter) >= expirySoon || last != nil && last.of == leaf && time.Since(last.at) < 24*time.Hour {
		return
	}
	if l.warned.CompareAndSwap(last, &expiryWarning{leaf, time.Now()}) {
		l.logger.Warn("the TLS certificate expires soon, or has expired", "certificate", l.files.CertFile, "expires", leaf.NotAfter)
	}
}
