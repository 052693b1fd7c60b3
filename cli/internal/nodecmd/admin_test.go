package nodecmd

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace/millrace/log"
)

func fetch(t *testing.T, a *Admin, path string) (status int, body string) {
	t.Helper()
	resp, err := http.Get("http://" + a.addr() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// TestNotReadyWhileStarting asks before the node is there, and after it has closed.
func TestNotReadyWhileStarting(t *testing.T) {
	f := adminFlags{listen: "127.0.0.1:0", given: func() bool { return true }}
	logger := slog.New(slog.DiscardHandler)
	a, err := f.open(logger)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if status, body := fetch(t, a, "/readyz"); status != http.StatusServiceUnavailable || body != "the node is starting\n" {
		t.Errorf("%d %s", status, body)
	}
	if status, body := fetch(t, a, "/metrics"); status != http.StatusOK || !strings.Contains(body, "go_goroutines") {
		t.Errorf("%d %.100s", status, body)
	}
	n, err := (&Flags{listen: listenFlags{listen: []string{"none"}}, sync: "os", admin: adminFlags{listen: "none"}}).open(t.Context(), t.TempDir(), logger)
	if err != nil {
		t.Fatal(err)
	}
	a.setNode(n.Node)
	if err := n.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if status, body := fetch(t, a, "/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(body, "closing") {
		t.Errorf("after the node's end: %d %s", status, body)
	}
}

func TestConsoleAdmitsWhomTheListenersDo(t *testing.T) {
	sasl, mutual := &log.SASLOptions{}, &log.TLSOptions{ClientCertificates: log.CertificatesRequire}
	for name, c := range map[string]struct {
		listeners           []log.ListenerOptions
		anonymous, password bool
	}{
		"none":                     {},
		"plaintext":                {[]log.ListenerOptions{{}}, true, false},
		"SASL":                     {[]log.ListenerOptions{{SASL: sasl}}, false, true},
		"SASL beside TLS":          {[]log.ListenerOptions{{SASL: sasl}, {TLS: &log.TLSOptions{}}}, true, true},
		"mutual TLS":               {[]log.ListenerOptions{{TLS: mutual}}, false, false},
		"password and certificate": {[]log.ListenerOptions{{TLS: mutual, SASL: sasl}}, false, false},
	} {
		if l := consoleLog(nil, c.listeners, true); l.Anonymous != c.anonymous || (l.Authenticate != nil) != c.password || l.NoACLs {
			t.Errorf("%s: %+v", name, l)
		}
	}
}

func TestConsoleOfARunTakesAFreePort(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for command, serves := range map[string]bool{"run": true, "server": false} {
		f := adminFlags{listen: taken.Addr().String(), command: command, given: func() bool { return false }}
		a, err := f.open(slog.New(slog.DiscardHandler))
		if a.Close(); err != nil || (a != nil) != serves {
			t.Errorf("%s serves: %v, error %v", command, a != nil, err)
		}
	}
}
