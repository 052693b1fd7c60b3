package httpsource

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/spec"
)

// backoff paces the requests after a failure. A server can ask for a longer pause.
var backoff = wait.Backoff{First: 250 * time.Millisecond, Max: 30 * time.Second}

// remoteFields are the options of the sources that send requests.
var remoteFields = []spec.Field{
	{Name: "url", Type: spec.String, Primary: true, Required: true, Secret: true, Doc: "the http or https URL. Redirects are not followed"},
	{Name: "headers", Type: spec.StringMap, Secret: true, Example: `{Authorization: "Bearer ${TOKEN}"}`, Doc: "the headers of each request"},
	netconf.TLSField,
}

// remote is a URL that a source requests.
type remote struct {
	request *renew.Value[request]
	tls     netconf.TLS
}

// request holds the options that a file can renew.
type request struct {
	url    *url.URL
	header http.Header
}

func planRemote(cfg spec.Config) (r remote, err error) {
	if r.request, err = netconf.PlanSecrets(cfg, netconf.Resource, planRequest); err != nil {
		return r, err
	}
	if r.tls, err = netconf.PlanTLS(cfg); err == nil && r.tls.Set && r.url().Scheme != "https" {
		err = spec.Errorf(cfg.Get("tls").Pos, "unknown-key", "tls needs a url that begins with https://")
	}
	return r, err
}

func (r remote) url() *url.URL { return r.request.Get().url }

func planRequest(cfg spec.Config) (r request, err error) {
	at := cfg.Get("url")
	if r.url, err = url.Parse(at.Text); err != nil || r.url.Host == "" || r.url.Scheme != "http" && r.url.Scheme != "https" {
		return r, spec.Errorf(at.Pos, "type-mismatch", "url must begin with http:// or https:// and name a host")
	}
	r.header = http.Header{}
	for _, h := range cfg.Get("headers").Map {
		if h.Key == "" || strings.ContainsFunc(h.Key, notInHeaderName) || strings.ContainsFunc(h.Value.Text, isControl) {
			return r, spec.Errorf(h.Pos, "type-mismatch", "the name or value of this header has a character that HTTP does not allow there; write {Name: value}")
		}
		r.header.Set(h.Key, h.Value.Text)
	}
	return r, nil
}

func isControl(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }

func notInHeaderName(c rune) bool {
	return c <= ' ' || c >= 0x7f || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, c)
}

// session sends the requests of one source, and paces them after failures.
type session struct {
	remote
	client *http.Client
	health connectors.Health

	worked   bool   // a request has succeeded
	failures int    // since the last success
	harmless string // a member that looks like a sign of more pages, but has led to none
}

// open returns a session, which the caller must close.
func (r remote) open(env connectors.Env) (*session, error) {
	client, err := r.tls.HTTPClient(env.Dir)
	return &session{remote: r, client: client, health: env.Health()}, err
}

func (s *session) close() { s.client.CloseIdleConnections() }

// get returns a response of status 200, 204 or 304. The source's own headers are added to header.
func (s *session) get(ctx context.Context, u *url.URL, header http.Header) (*http.Response, error) {
	maps.Copy(header, s.request.Get().header)
	request := &http.Request{Method: http.MethodGet, URL: u, Header: header, Host: header.Get("Host")}
	response, err := s.client.Do(request.WithContext(ctx))
	if err != nil {
		return nil, netconf.Failure(err)
	}
	if status := response.StatusCode; status == http.StatusOK || status == http.StatusNoContent || status == http.StatusNotModified {
		s.request.Accepted()
		return response, nil
	}
	_ = response.Body.Close()
	return nil, s.statusError(response)
}

// busyError is an answer after which a request should be repeated.
type busyError struct {
	status  int
	problem string
	after   time.Duration // its Retry-After, if any
}

func (e *busyError) Error() string { return e.problem }

// statusError quotes nothing of the response, which may repeat the URL.
func (r remote) statusError(response *http.Response) error {
	status := response.StatusCode
	problem := fmt.Sprintf("the server answers %d %s", status, http.StatusText(status))
	switch {
	case status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= 500:
		return connectors.Transient(&busyError{status, problem, netconf.RetryAfter(response.Header.Get("Retry-After"), time.Now())})
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return netconf.Refusal(r.request, &connectors.SetupError{Problem: problem, Fix: "check the credentials in `url` and `headers`"})
	case status/100 == 3:
		return &connectors.SetupError{Problem: problem, Fix: "redirects are not followed, so set `url` to the final address"}
	}
	return &connectors.SetupError{Problem: problem, Fix: "check `url`"}
}

func (s *session) succeeded() {
	s.worked, s.failures = true, 0
	s.health.Outage(nil)
}

// failed shows an outage and waits until the next attempt is due. It returns an error if there should be
// none. A setup that has once worked is not wrong, so even a 404 is then an outage.
func (s *session) failed(ctx context.Context, cause error) error {
	if ctx.Err() != nil || !s.worked && !errors.Is(cause, connectors.ErrTransient) {
		return cause
	}
	s.health.Outage(cause)
	half := backoff.Delay(s.failures) / 2
	s.failures++
	pause := half + rand.N(half)
	if busy, ok := errors.AsType[*busyError](cause); ok {
		pause = max(pause, busy.after)
	}
	return wait.For(ctx, pause)
}
