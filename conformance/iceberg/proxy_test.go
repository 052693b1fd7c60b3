//go:build unix

package iceberg

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// noAnswer is the status with which the proxy closes a connection.
const noAnswer = 0

// proxy stands before the catalog. It lets a test decide when a commit arrives, how often, and what the sink hears.
type proxy struct {
	t       *testing.T
	url     string
	catalog http.Handler
	traps   sync.Map // a chan *commit by the name of a table
}

func (l lake) startProxy() *proxy {
	p := &proxy{t: l.T, catalog: forwardTo(l.catalog)}
	p.url = l.serve(p)
	return p
}

// serve returns the URL of a server that ends with the test.
func (l lake) serve(h http.Handler) string {
	server := httptest.NewServer(h)
	l.Cleanup(server.Close)
	return server.URL
}

func forwardTo(address string) *httputil.ReverseProxy {
	to, _ := url.Parse(address)
	forward := httputil.NewSingleHostReverseProxy(to)
	forward.Transport = &http.Transport{DisableKeepAlives: true}
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	return forward
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	var trap any
	if bytes.Contains(body, []byte(`"add-snapshot"`)) {
		trap, _ = p.traps.LoadAndDelete(path.Base(r.URL.Path))
	}
	if trap == nil {
		p.catalog.ServeHTTP(w, r)
		return
	}
	c := &commit{proxy: p, path: r.URL.Path, body: body, status: make(chan int, 1)}
	trap.(chan *commit) <- c
	select {
	case <-p.t.Context().Done():
	case status := <-c.status:
		if status == noAnswer {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(status)
		_, _ = w.Write(c.reply)
	}
}

// trap catches the next snapshot of a table, and returns a function that waits for it.
func (p *proxy) trap(table string) func() *commit {
	caught := make(chan *commit, 1)
	p.traps.Store(table, caught)
	return func() *commit {
		p.t.Helper()
		return testwait.Receive(p.t, "a commit to "+table, caught)
	}
}

// commit is a request whose sender waits for an answer.
type commit struct {
	*proxy
	path        string
	body, reply []byte
	status      chan int
}

type commits []*commit

// arrive passes the requests to the catalog, and expects a status.
func (all commits) arrive(want int) commits {
	for _, c := range all {
		c.t.Helper()
		got := httptest.NewRecorder()
		c.catalog.ServeHTTP(got, httptest.NewRequestWithContext(c.t.Context(), http.MethodPost, c.path, bytes.NewReader(c.body)))
		if c.reply = got.Body.Bytes(); got.Code != want {
			c.t.Fatalf("%s: the catalog answered %d, want %d: %.300s", c.path, got.Code, want, c.reply)
		}
	}
	return all
}

// answer gives the senders a status, with the catalog's last reply.
func (all commits) answer(status int) {
	for _, c := range all {
		c.status <- status
	}
}

// pass is arrive and answer, as without a proxy.
func (all commits) pass(want int) { all.arrive(want).answer(want) }
