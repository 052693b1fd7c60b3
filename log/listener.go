package log

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/sasl"
	"github.com/millrace/millrace/log/internal/server"
)

// ListenerOptions configures a listener. Only Address is required. The default is
// unauthenticated plaintext, which is allowed only on loopback.
type ListenerOptions struct {
	// Name identifies the listener in logs, metrics and metadata; "" means Protocol().
	Name string
	// Address is host:port, where port 0 means any free one. "localhost" means its
	// IPv4 and its IPv6 address, because clients resolve it to either.
	Address string
	// Advertised is the host:port given to this listener's clients. "" means the address
	// that each connected to, which is right unless there is NAT in between. In a cluster
	// it means Address, with the host of the node address in place of a wildcard.
	Advertised string
	// TLS enables encryption; nil means plaintext.
	TLS *TLSOptions
	// SASL, if not nil, requires a user name and password.
	SASL *SASLOptions
}

// ClientCertificates is a listener's policy for TLS client authentication.
type ClientCertificates string

// The client certificate policies. The zero value means CertificatesNone.
const (
	// CertificatesNone requests no certificate.
	CertificatesNone ClientCertificates = "none"
	// CertificatesRequest verifies a certificate if given; other clients are anonymous.
	CertificatesRequest ClientCertificates = "request"
	// CertificatesRequire rejects clients without a certificate (mutual TLS).
	CertificatesRequire ClientCertificates = "require"
)

// TLSOptions configures a listener's TLS. The PEM files are reloaded when they change; open
// connections are not affected.
type TLSOptions struct {
	// CertFile holds the node's certificate chain, leaf first, and KeyFile its key.
	CertFile, KeyFile string
	// ClientCertificates is the policy; "" means CertificatesNone.
	ClientCertificates ClientCertificates
	// ClientCAFile holds the CAs of client certificates. It is required to request them.
	ClientCAFile string
	// PrincipalRules maps a certificate's distinguished name to a user, like Kafka's
	// ssl.principal.mapping.rules; "" means the whole name. It is ignored with SASL.
	PrincipalRules string
}

// SASLOptions configures a listener's SASL.
type SASLOptions struct {
	// Mechanisms is a subset of PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512. Empty means both
	// SCRAM mechanisms and, with TLS, PLAIN, which sends the password.
	Mechanisms []string
	// Session is the time until a client must reauthenticate (KIP-368,
	// connections.max.reauth.ms); 0 means never.
	Session time.Duration
}

// Protocol returns Kafka's security protocol: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL.
func (o *ListenerOptions) Protocol() string {
	switch {
	case o.SASL != nil && o.TLS != nil:
		return "SASL_SSL"
	case o.SASL != nil:
		return "SASL_PLAINTEXT"
	case o.TLS != nil:
		return "SSL"
	}
	return "PLAINTEXT"
}

// Validate reports all invalid options at once. It reads no files.
func (o *ListenerOptions) Validate() error {
	var faults []error
	fault := func(format string, args ...any) {
		faults = append(faults, fmt.Errorf("listener %s: %w", o.Address, fmt.Errorf(format, args...)))
	}
	if _, _, err := net.SplitHostPort(o.Address); err != nil {
		fault("the address is not host:port: %w", err)
	}
	if o.Advertised != "" {
		if _, _, err := splitAdvertised(o.Advertised); err != nil {
			fault("%w", err)
		}
	}
	if o.TLS != nil {
		o.TLS.validate(fault)
	}
	if o.SASL != nil {
		if _, err := o.SASL.mechanisms(o.TLS != nil); err != nil {
			fault("%w", err)
		}
		if o.SASL.Session < 0 || o.SASL.Session > 0 && o.SASL.Session < minSession {
			fault("a SASL session cannot last %v: use at least %v, or 0 for as long as the connection", o.SASL.Session, minSession)
		}
	}
	return errors.Join(faults...)
}

// minSession leaves clients time to reauthenticate: they do so a second or two early, and
// are allowed to at most once a second.
const minSession = 3 * time.Second

func (t *TLSOptions) validate(fault func(string, ...any)) {
	if t.CertFile == "" || t.KeyFile == "" {
		fault("TLS needs a certificate and its key (millrace cert init makes both for development)")
	}
	policies := []ClientCertificates{"", CertificatesNone, CertificatesRequest, CertificatesRequire}
	if !slices.Contains(policies, t.ClientCertificates) {
		fault("the client certificate policy is %q: use %q, %q or %q", t.ClientCertificates, CertificatesNone, CertificatesRequest, CertificatesRequire)
	}
	if asks := t.wantsClientCerts(); asks != (t.ClientCAFile != "") {
		if asks {
			fault("client certificates are requested: set the client CA file")
		} else {
			fault("a client CA file is set, but client certificates are not requested")
		}
	}
	if _, err := acl.ParsePrincipalRules(t.PrincipalRules); err != nil {
		fault("%w", err)
	}
}

// wantsClientCerts reports whether clients are asked for certificates.
func (t *TLSOptions) wantsClientCerts() bool {
	return t.ClientCertificates == CertificatesRequest || t.ClientCertificates == CertificatesRequire
}

// loadCertificates reads a listener's TLS files.
func loadCertificates(t TLSOptions, logger *slog.Logger) (*renew.Listener, error) {
	files := renew.ListenerFiles{CertFile: t.CertFile, KeyFile: t.KeyFile, ClientCAFile: t.ClientCAFile}
	switch t.ClientCertificates {
	case CertificatesRequest:
		files.ClientAuth = tls.VerifyClientCertIfGiven
	case CertificatesRequire:
		files.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return renew.NewListener(files, logger)
}

func (s *SASLOptions) mechanisms(encrypted bool) ([]sasl.Mechanism, error) {
	var all []sasl.Mechanism
	for _, name := range s.Mechanisms {
		m, err := sasl.ParseMechanism(strings.ToUpper(name))
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	if len(all) > 0 {
		return all, nil
	}
	all = []sasl.Mechanism{sasl.ScramSHA512, sasl.ScramSHA256}
	if encrypted {
		all = append(all, sasl.Plain)
	}
	return all, nil
}

// insecureReason explains why the listener is unsafe beyond loopback, or returns "".
func (o *ListenerOptions) insecureReason() string {
	encrypted, known := o.TLS != nil, o.authenticates()
	switch {
	case !encrypted && !known:
		return "and connections are neither encrypted nor authenticated"
	case !encrypted:
		return "and connections are not encrypted, so that data can be read and changed on the way: add TLS"
	case !known:
		return "and connections are encrypted, but not authenticated: require SASL or client certificates"
	}
	return ""
}

// authenticates reports whether every client must authenticate.
func (o *ListenerOptions) authenticates() bool {
	return o.SASL != nil || o.TLS != nil && o.TLS.ClientCertificates == CertificatesRequire
}

// serverConfig converts the options for the server and loads the TLS files.
func (o *ListenerOptions) serverConfig(logger *slog.Logger) (*server.Listener, *renew.Listener, error) {
	l := &server.Listener{Name: cmp.Or(o.Name, o.Protocol())}
	if o.Advertised != "" {
		l.Advertised.Host, l.Advertised.Port, _ = splitAdvertised(o.Advertised) // validated
	}
	if o.SASL != nil {
		l.Mechanisms, _ = o.SASL.mechanisms(o.TLS != nil) // validated
		l.Session = o.SASL.Session
	}
	if o.TLS == nil {
		return l, nil, nil
	}
	c, err := loadCertificates(*o.TLS, logger)
	if err != nil {
		return nil, nil, err
	}
	if h := l.Advertised.Host; h != "" {
		if err := c.Leaf().VerifyHostname(h); err != nil {
			logger.Warn("clients that check names will refuse this node's certificate", "listener", l.Name, "advertised", h, "error", err)
		}
	}
	l.TLS = c.Config
	rules, _ := acl.ParsePrincipalRules(o.TLS.PrincipalRules) // validated
	l.Principal = func(cert *x509.Certificate) (string, error) { return certificatePrincipal(rules, cert) }
	return l, c, nil
}

// certificatePrincipal maps a client certificate to a principal.
func certificatePrincipal(rules *acl.PrincipalRules, cert *x509.Certificate) (string, error) {
	name, err := distinguishedName(cert.RawSubject)
	if err != nil {
		return "", err
	}
	user, err := rules.Apply(name)
	if err != nil {
		return "", err
	}
	if user == "" {
		return "", fmt.Errorf("the principal mapping rules map %q to an empty name", name)
	}
	return "User:" + user, nil
}
