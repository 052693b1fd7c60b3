package webhook

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/urltemplate"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/operators/spec"
)

// maxAnswerBytes is how much of an answer is read. After a longer one the connection is not reused.
const maxAnswerBytes = 64 << 10

var ownHeaders = []string{"Idempotency-Key", "Webhook-Id", "Webhook-Signature", "Webhook-Timestamp"}

// endpoint is the receiver, as the options describe it.
type endpoint struct {
	secrets *renew.Value[*secrets]
	tls     netconf.TLS
	timeout time.Duration
}

// secrets holds the options that a file can renew.
type secrets struct {
	url      *url.URL              // with a template, up to its first brace
	template *urltemplate.Template // nil for a URL without braces
	header   http.Header
	keys     signingKeys
}

func planEndpoint(cfg spec.Config) (_ *endpoint, err error) {
	e := &endpoint{timeout: cfg.Get("timeout").Duration}
	if e.secrets, err = netconf.PlanSecrets(cfg, urltemplate.Place, planSecrets); err != nil {
		return nil, err
	}
	if e.tls, err = netconf.PlanTLS(cfg); err == nil && e.tls.Set && e.secrets.Get().url.Scheme != "https" {
		err = spec.Errorf(cfg.Get("tls").Pos, "url", "tls needs a url that begins with https://")
	}
	return e, err
}

func planSecrets(cfg spec.Config) (_ *secrets, err error) {
	s := &secrets{}
	if err := s.parseURL(cfg.Get("url")); err != nil {
		return nil, err
	}
	if s.header, err = netconf.PlanHeaders(cfg.Get("headers"), "sink", ownHeaders...); err != nil {
		return nil, err
	}
	s.keys, err = parseKeys(cfg.Get("secret"))
	return s, err
}

func (s *secrets) parseURL(v spec.Value) (err error) {
	if strings.ContainsAny(v.Text, "{}") {
		if s.template, err = urltemplate.Parse(v); err == nil {
			s.url = s.template.Server
		}
		return err
	}
	if s.url, err = url.Parse(v.Text); err != nil || s.url.Hostname() == "" || s.url.Scheme != "http" && s.url.Scheme != "https" {
		return spec.Errorf(v.Pos, "url", "url must begin with http:// or https:// and a host")
	}
	return nil
}

// address returns the URL of the rows that have these values.
func (s *secrets) address(values []string) (string, error) {
	if s.template == nil {
		return s.url.String(), nil
	}
	return s.template.Fill(values)
}

// check connects and verifies the certificate. It sends no request, which a receiver could take for an event.
func (e *endpoint) check(ctx context.Context, env connectors.Env) error {
	config, err := e.tls.Client(env.Dir)
	if err != nil {
		return err
	}
	s := e.secrets.Get()
	if proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: s.url}); proxy != nil {
		return nil // only a request would reach the receiver
	}
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	dial, port := new(net.Dialer).DialContext, "80"
	if s.url.Scheme == "https" {
		dial, port = (&tls.Dialer{Config: config}).DialContext, "443"
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(s.url.Hostname(), cmp.Or(s.url.Port(), port)))
	if err := e.tls.Outcome(env.Dir, err); err != nil {
		return netconf.Failure(err)
	}
	_ = conn.Close() // nothing was written
	return nil
}

// post sends one request, and returns its answer.
func (e *endpoint) post(ctx context.Context, client *http.Client, values []string, id, contentType string, body []byte) (answer, error) {
	ctx, cancel := netconf.WithTimeout(ctx, e.timeout)
	defer cancel()
	s := e.secrets.Get()
	address, err := s.address(values)
	if err != nil { // the URL has changed since the values were checked
		return answer{}, &connectors.SetupError{Problem: err.Error(), Fix: "restore the former url until the waiting rows are delivered"}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return answer{}, netconf.Failure(err)
	}
	req.Header = http.Header{"Content-Type": {contentType}, "User-Agent": {"millrace"}, "Idempotency-Key": {id}}
	maps.Copy(req.Header, s.header)
	s.keys.sign(req.Header, id, time.Now(), body)
	resp, err := client.Do(req)
	if err != nil {
		return answer{}, netconf.Failure(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes)) // the status decides
	return answer{status: resp.StatusCode, retryAfter: resp.Header.Get("Retry-After"), text: string(text),
		sent: &secrets{url: req.URL, header: s.header}, urlOfRows: len(values) > 0}, nil
}

// repeatsSecret reports whether text holds a part of the URL or of a header that may be a credential.
func (s *secrets) repeatsSecret(text string) bool {
	const shortest = 8 // shorter parts are words such as "api" and "Bearer"
	password, _ := s.url.User.Password()
	parts := append(strings.Split(s.url.Path, "/"), password)
	for _, values := range []map[string][]string{s.url.Query(), s.header} {
		for _, v := range values {
			parts = append(parts, strings.Fields(strings.Join(v, " "))...)
		}
	}
	return slices.ContainsFunc(parts, func(part string) bool {
		return len(part) >= shortest && (strings.Contains(text, part) || strings.Contains(text, url.QueryEscape(part)))
	})
}
