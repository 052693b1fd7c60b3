package workercmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestWhoGetsTheLogin(t *testing.T) {
	const local, remote = "http://127.0.0.1:1", "https://w1.example:1"
	for _, c := range []struct {
		from, to         string
		fileToken, ownCA bool
		want             string // passed, refused, or part of the advice
	}{
		{local, "http://localhost:2/v1", true, false, "passed"},
		{local, "http://127.0.0.1:2", false, false, "no other login"},
		{local, "https://w2.example:1", true, false, "--tls-ca"},
		{remote, "https://w1.example:2", true, false, "passed"},
		{remote, "https://w2.example:1", true, false, "--tls-ca"},
		{remote, "https://w2.example:1", true, true, "passed"},
		{remote, "https://w2.example:1", false, true, "no other login"},
		{remote, "http://w2.example:1", true, true, "refused"},
		{remote, "http://127.0.0.1:1", true, true, "refused"},
		{remote, "/elsewhere", true, true, "refused"},
	} {
		first := &console{origin: c.from, header: http.Header{"Authorization": {"secret"}}, fileToken: c.fileToken, ownCA: c.ownCA}
		peer, got, err := first.follow(c.to)
		if err != nil {
			got = "refused"
		} else if len(peer.header) > 0 {
			got = "passed"
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestRedirects(t *testing.T) {
	owner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, "%q", r.RequestURI+" "+r.Header.Get("Authorization"))
	}))
	defer owner.Close()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		to := owner.URL
		if strings.HasSuffix(r.URL.Path, "circle") {
			to = "http://" + r.Host
		}
		http.Redirect(w, r, to+"/another/path", http.StatusTemporaryRedirect)
	}))
	defer other.Close()
	noRedirects := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	c := &console{origin: other.URL, pipeline: "p", header: http.Header{"Authorization": {"token"}}, fileToken: true, client: noRedirects}
	var got string
	if err := c.get(t.Context(), "/tables/t?key=1", &got); err != nil || got != "/v1/pipelines/p/tables/t?key=1 token" {
		t.Errorf("the owner got %q: %v", got, err)
	}
	if err := c.get(t.Context(), "/circle", &got); err == nil || !strings.Contains(err.Error(), "in a circle") {
		t.Error(err)
	}
}
