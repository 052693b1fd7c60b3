// Package netconf holds what the connectors of remote systems share: the `tls` block, renewed secrets, and an HTTP client
// that contacts only the configured host and keeps URLs out of its errors.
package netconf

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/operators/spec"
)

// TLSField declares the `tls` block.
var TLSField = spec.Field{Name: "tls", Type: spec.Mapping, Doc: "the certificates of an encrypted connection, as PEM files", Fields: []spec.Field{
	{Name: "ca", Type: spec.String, Doc: "the authorities that sign the other side's certificate; the system's if omitted"},
	{Name: "cert", Type: spec.String, Doc: "the certificate that Millrace presents"},
	{Name: "key", Type: spec.String, Doc: "its private key"},
	{Name: "server_name", Type: spec.String, Doc: "the name in the server's certificate, if the URL has another"},
}}

// TLS is a `tls` block. The zero value is an absent one.
type TLS struct {
	Set                       bool
	CA, Cert, Key, ServerName string
	Logger                    *slog.Logger // as in renew.New

	opened *sync.Map // of *renew.TLS by String, so that a connector that reopens keeps the last good files; may be nil
}

// String is equal for equal blocks. Stored checksums depend on its form.
func (t TLS) String() string {
	return fmt.Sprintf("{Set:%t CA:%s Cert:%s Key:%s ServerName:%s}", t.Set, t.CA, t.Cert, t.Key, t.ServerName)
}

// PlanTLS reads the `tls` block of a verb that declares TLSField. It opens no file.
func PlanTLS(cfg spec.Config) (TLS, error) {
	block := cfg.Get(TLSField.Name)
	if !block.Set || block.Sub == nil {
		return TLS{Logger: cfg.Logger, opened: &sync.Map{}}, nil // a URL can name files too
	}
	get := func(name string) string { return block.Sub.Get(name).Text }
	t := TLS{Set: true, CA: get("ca"), Cert: get("cert"), Key: get("key"), ServerName: get("server_name"), Logger: cfg.Logger, opened: &sync.Map{}}
	if (t.Cert == "") != (t.Key == "") {
		return t, spec.Errorf(block.Pos, "missing-key", "tls needs both cert and key, or neither")
	}
	return t, nil
}

// In returns t with relative paths resolved against dir.
func (t TLS) In(dir string) TLS {
	for _, path := range []*string{&t.CA, &t.Cert, &t.Key} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(dir, *path)
		}
	}
	return t
}

// Open reads the files, relative to dir, unless an earlier call has. The result follows them.
func (t TLS) Open(dir string) (_ *renew.TLS, err error) {
	t = t.In(dir)
	opened := cmp.Or(t.opened, &sync.Map{})
	if known, ok := opened.Load(t.String()); ok {
		return known.(*renew.TLS), nil
	}
	files := &renew.TLS{ServerName: t.ServerName}
	if files.Authorities, err = renew.Authorities(t.CA, t.Logger); err != nil {
		return nil, &connectors.SetupError{Problem: "tls.ca: " + err.Error(), Fix: "name a PEM file with the authority's certificate"}
	}
	if files.Pair, err = renew.KeyPair(t.Cert, t.Key, t.Logger); err != nil {
		return nil, &connectors.SetupError{Problem: "tls.cert and tls.key: " + err.Error(), Fix: "name the PEM files of a certificate and its key"}
	}
	first, _ := opened.LoadOrStore(t.String(), files)
	return first.(*renew.TLS), nil
}

// Client returns the configuration of one new connection. The caller owns it.
func (t TLS) Client(dir string) (*tls.Config, error) {
	files, err := t.Open(dir)
	if err != nil {
		return nil, err
	}
	return files.Config().Clone(), nil
}

// Outcome is renew.TLS.Outcome for a connection that Client has configured.
func (t TLS) Outcome(dir string, err error) error {
	if files, unusable := t.Open(dir); unusable == nil {
		return files.Outcome(err)
	}
	return err
}

// connectTimeout bounds a connection's dial, and again its handshake.
const connectTimeout = 10 * time.Second

// HTTPClient returns a client that follows no redirects. Its caller bounds each request with a context.
func (t TLS) HTTPClient(dir string) (*http.Client, error) {
	files, err := t.Open(dir)
	if err != nil {
		return nil, err
	}
	return &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &renew.Transport{TLS: files, Template: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext,
			TLSHandshakeTimeout: connectTimeout, ForceAttemptHTTP2: true,
			MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute,
		}},
	}, nil
}

// IsLoopback reports whether a host is this machine by its very name, so that a connection to it needs no TLS.
func IsLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// UntrustedFix is the remedy for a certificate that does not verify.
const UntrustedFix = "name the server's authority in tls.ca, or its name in tls.server_name"

// Failure classifies the error of a connection or request, and removes the URL, which may be secret. A
// certificate that does not verify is a wrong setup; everything else is an outage.
func Failure(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return &connectors.SetupError{Problem: err.Error(), Fix: UntrustedFix}
	}
	return connectors.Transient(err)
}

// WithTimeout bounds an HTTP request by the option `timeout`, which the request's error then names.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no answer within %v; raise `timeout` if the server needs longer", timeout))
}
