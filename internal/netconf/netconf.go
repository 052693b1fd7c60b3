// Package netconf holds what the connectors of remote systems share: the `tls` block, and an HTTP client
// that contacts only the configured host and keeps URLs out of its errors.
package netconf

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/connectors"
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
}

// PlanTLS reads the `tls` block of a verb that declares TLSField. It opens no file.
func PlanTLS(cfg spec.Config) (TLS, error) {
	block := cfg.Get(TLSField.Name)
	if !block.Set || block.Sub == nil {
		return TLS{}, nil
	}
	get := func(name string) string { return block.Sub.Get(name).Text }
	t := TLS{Set: true, CA: get("ca"), Cert: get("cert"), Key: get("key"), ServerName: get("server_name")}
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

// Client reads the files, relative to dir, and returns a client's configuration.
func (t TLS) Client(dir string) (*tls.Config, error) {
	t = t.In(dir)
	config := &tls.Config{ServerName: t.ServerName, MinVersion: tls.VersionTLS12}
	if t.CA != "" {
		pem, err := os.ReadFile(t.CA)
		if config.RootCAs = x509.NewCertPool(); err == nil && !config.RootCAs.AppendCertsFromPEM(pem) {
			err = fmt.Errorf("%s holds no certificate", t.CA)
		}
		if err != nil {
			return nil, &connectors.SetupError{Problem: "tls.ca: " + err.Error(), Fix: "name a PEM file with the authority's certificate"}
		}
	}
	if t.Cert != "" {
		pair, err := tls.LoadX509KeyPair(t.Cert, t.Key)
		if err != nil {
			return nil, &connectors.SetupError{Problem: "tls.cert and tls.key: " + err.Error(), Fix: "name the PEM files of a certificate and its key"}
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// connectTimeout bounds a connection's dial, and again its handshake.
const connectTimeout = 10 * time.Second

// HTTPClient returns a client that follows no redirects. Its caller bounds each request with a context.
func (t TLS) HTTPClient(dir string) (*http.Client, error) {
	config, err := t.Client(dir)
	if err != nil {
		return nil, err
	}
	return &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext,
			TLSClientConfig: config, TLSHandshakeTimeout: connectTimeout, ForceAttemptHTTP2: true,
			MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute,
		},
	}, nil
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
