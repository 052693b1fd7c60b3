package console

import (
	"crypto/x509"
	"encoding/json"
	"io/fs"
	"net/http/httptest"
	"strings"
	"testing"
)

// want calls the handler with "METHOD URL [BODY]" and headers, and checks the response.
func want(t *testing.T, c *Console, request string, status int, text string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	parts := strings.SplitN(strings.Replace(request, " /", " http://localhost:1/", 1)+" ", " ", 3)
	w, r := httptest.NewRecorder(), httptest.NewRequest(parts[0], parts[1], strings.NewReader(parts[2]))
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	if c.ServeHTTP(w, r); w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("%.80s %v: got %d %.300s, want %d %s", request, headers, w.Code, w.Body, status, text)
	}
	policy := w.Header().Get("Content-Security-Policy")
	if !strings.HasPrefix(policy, "default-src 'self';") || !strings.Contains(policy, "frame-ancestors 'none'") || w.Header().Get("X-Content-Type-Options") != "nosniff" {
		t.Errorf("%.80s: headers %v", request, w.Header())
	}
	if strings.Contains(policy, "connect-src") != (r.URL.Path == "/lib/probe.js") {
		t.Errorf("%.80s: only the probe may connect to other origins, but the policy is %s", request, policy)
	}
	return w
}

func newConsole(o Options, l Log) *Console {
	c := New(o)
	c.SetLog(l)
	return c
}

func TestOpenAPIMatchesTheRoutes(t *testing.T) {
	c := New(Options{})
	var doc struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(want(t, c, "GET /v1/openapi.json", 200, "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	served := c.operations()
	for path, methods := range doc.Paths {
		delete(methods, "parameters")
		for method := range methods {
			pattern := strings.ToUpper(method) + " " + path
			if served[pattern] == nil {
				t.Errorf("%s is described but not served", pattern)
			}
			delete(served, pattern)
		}
	}
	for pattern := range served {
		t.Errorf("%s is served but not described", pattern)
	}
}

func TestEveryResourceIsGuarded(t *testing.T) {
	open := newConsole(Options{}, Log{Anonymous: true})
	locked := newConsole(Options{}, Log{Token: "t"})
	shared := newConsole(Options{}, Log{ReadTokens: []string{"old", "new"}})
	plaintext := newConsole(Options{Exposed: true}, Log{Anonymous: true, Token: "t"})
	starting := New(Options{})
	for _, route := range open.resources() {
		r := route.Pattern
		want(t, locked, r, 401, "token")
		want(t, locked, r, 401, "wrong", "Authorization: Bearer u")
		want(t, open, r, 401, "", "Authorization: Bearer ")
		want(t, open, r, 403, "another origin", "Origin: http://localhost:2")
		want(t, open, r, 403, "another origin", "Origin: null")
		want(t, open, r, 403, "another origin", "Sec-Fetch-Site: same-site")
		want(t, open, r, 403, "proxy", "X-Forwarded-For: 192.0.2.1")
		want(t, open, strings.Replace(r, " /", " http://other.example/", 1), 403, "use localhost")
		want(t, plaintext, r, 403, "add --admin-tls-cert", "Authorization: Bearer t")
		want(t, starting, r, 503, "starting")
		want(t, shared, r, 401, "--admin-token-file")
		want(t, shared, r, 401, "wrong", "Authorization: Bearer ne")
		want(t, shared, r, 401, "", "Authorization: Bearer ")
		if strings.HasPrefix(r, "GET /v1/pipelines/{name}/tables") || strings.HasSuffix(r, "/metrics") {
			want(t, shared, r, 503, "the pipeline is starting", "Authorization: Bearer old")
		} else if strings.HasPrefix(r, "GET /v1/query") && !strings.HasPrefix(r, "GET /v1/query/") {
			want(t, shared, r, 501, "queries_off", "Authorization: Bearer old")
		} else {
			want(t, shared, r, 403, "only reads tables", "Authorization: Bearer new")
		}
	}
	want(t, shared, `POST /v1/session {"token":"new"}`, 403, "only reads tables")
	want(t, open, "GET /v1/pipelines", 200, "[]", "Origin: http://localhost:1")
	want(t, open, "GET http://[::1]:1/v1/session", 200, "User:ANONYMOUS")
	want(t, plaintext, "GET http://node.example/", 200, "<title>")
	want(t, plaintext, "GET http://node.example/v1/session", 403, "add --admin-tls-cert")
}

func TestBeyondLoopbackNobodyIsAnonymous(t *testing.T) {
	certificate := func() *x509.Certificate { return &x509.Certificate{DNSNames: []string{"node.example"}} }
	c := newConsole(Options{Exposed: true, Certificate: certificate}, Log{Anonymous: true, Token: "t"})
	want(t, c, "GET https://localhost/v1/pipelines", 401, "token")
	want(t, c, "GET https://other.example/v1/pipelines", 403, "--admin-tls-cert", "Authorization: Bearer t")
	cookie := want(t, c, `POST https://node.example:7/v1/session {"token":"t"}`, 200, "").Header().Get("Set-Cookie")
	if !strings.HasPrefix(cookie, "millrace_7=") || !strings.HasSuffix(cookie, "HttpOnly; Secure; SameSite=Strict") {
		t.Errorf("the cookie is %s", cookie)
	}
	want(t, c, "GET https://node.example:7/v1/pipelines", 200, "", "Cookie: "+cookie)
}

func TestBadRequests(t *testing.T) {
	c := newConsole(Options{}, Log{Anonymous: true})
	want(t, c, "GET /v1/nothing", 404, "/v1/openapi.json")
	want(t, c, "GET /nothing", 404, "Open the console")
	want(t, c, "GET /lib/", 404, "Open the console")
	want(t, c, "PUT /v1/session", 405, "use GET or POST or DELETE")
	want(t, c, "POST /v1/session", 400, "it is empty")
	want(t, c, "POST /v1/session {}{}", 400, "text follows")
	want(t, c, `POST /v1/session {"name":"a"}`, 400, "unknown field")
	want(t, c, `POST /v1/session {"user":1}`, 400, "unexpected number")
	want(t, c, `POST /v1/session {"user":"`+strings.Repeat("a", maxLoginBytes), 413, "16384 bytes")
}

func TestEveryFileIsServedAndRevalidated(t *testing.T) {
	c := New(Options{})
	err := fs.WalkDir(files, "web", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		request := "GET " + strings.TrimPrefix(name, "web")
		header := want(t, c, request, 200, "", `If-None-Match: "old"`).Header()
		want(t, c, request, 304, "", "If-None-Match: "+header.Get("ETag"))
		if got := header.Get("Content-Type"); strings.HasSuffix(name, ".js") != strings.HasPrefix(got, "text/javascript") {
			t.Errorf("%s is served as %s", name, got)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
