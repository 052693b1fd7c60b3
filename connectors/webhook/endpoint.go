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
	"github.com/millrace/millrace/internal/netconf"
	"github.com/millrace/millrace/operators/spec"
)

// maxAnswerBytes is how much of an answer is read. After a longer one the connection is not reused.
const maxAnswerBytes = 64 << 10

var ownHeaders = []string{"Idempotency-Key", "Webhook-Id", "Webhook-Signature", "Webhook-Timestamp"}

// endpoint is the receiver, as the options describe it.
type endpoint struct {
	url     *url.URL
	header  http.Header
	keys    signingKeys
	tls     netconf.TLS
	timeout time.Duration
}

func planEndpoint(cfg spec.Config) (*endpoint, error) {
	e := &endpoint{timeout: cfg.Get("timeout").Duration}
	var err error
	if e.url, err = url.Parse(cfg.Get("url").Text); err != nil || e.url.Hostname() == "" || e.url.Scheme != "http" && e.url.Scheme != "https" {
		return nil, spec.Errorf(cfg.Get("url").Pos, "url", "url must begin with http:// or https:// and a host")
	}
	if e.header, err = netconf.PlanHeaders(cfg.Get("headers"), "sink", ownHeaders...); err != nil {
		return nil, err
	}
	if e.keys, err = parseKeys(cfg.Get("secret")); err != nil {
		return nil, err
	}
	if e.tls, err = netconf.PlanTLS(cfg); err == nil && e.tls.Set && e.url.Scheme != "https" {
		err = spec.Errorf(cfg.Get("tls").Pos, "url", "tls needs a url that begins with https://")
	}
	return e, err
}

// check connects and verifies the certificate. It sends no request, which a receiver could take for an event.
func (e *endpoint) check(ctx context.Context, env connectors.Env) error {
	config, err := e.tls.Client(env.Dir)
	if err != nil {
		return err
	}
	if proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: e.url}); proxy != nil {
		return nil // only a request would reach the receiver
	}
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	dial, port := new(net.Dialer).DialContext, "80"
	if e.url.Scheme == "https" {
		dial, port = (&tls.Dialer{Config: config}).DialContext, "443"
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(e.url.Hostname(), cmp.Or(e.url.Port(), port)))
	if err != nil {
		return netconf.Failure(err)
	}
	_ = conn.Close() // nothing was written
	return nil
}

// post sends one request, and returns its answer.
func (e *endpoint) post(ctx context.Context, client *http.Client, id, contentType string, body []byte) (answer, error) {
	ctx, cancel := netconf.WithTimeout(ctx, e.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url.String(), bytes.NewReader(body))
	if err != nil {
		return answer{}, netconf.Failure(err)
	}
	req.Header = http.Header{"Content-Type": {contentType}, "User-Agent": {"millrace"}, "Idempotency-Key": {id}}
	maps.Copy(req.Header, e.header)
	e.keys.sign(req.Header, id, time.Now(), body)
	resp, err := client.Do(req)
	if err != nil {
		return answer{}, netconf.Failure(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes)) // the status decides
	return answer{status: resp.StatusCode, retryAfter: resp.Header.Get("Retry-After"), text: string(text)}, nil
}

// repeatsSecret reports whether text holds a part of the URL or of a header that may be a credential.
func (e *endpoint) repeatsSecret(text string) bool {
	const shortest = 8 // shorter parts are words such as "api" and "Bearer"
	password, _ := e.url.User.Password()
	parts := append(strings.Split(e.url.Path, "/"), password)
	for _, values := range []map[string][]string{e.url.Query(), e.header} {
		for _, v := range values {
			parts = append(parts, strings.Fields(strings.Join(v, " "))...)
		}
	}
	return slices.ContainsFunc(parts, func(part string) bool {
		return len(part) >= shortest && (strings.Contains(text, part) || strings.Contains(text, url.QueryEscape(part)))
	})
}
