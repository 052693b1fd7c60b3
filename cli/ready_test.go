package cli

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestReady(t *testing.T) {
	t.Parallel()
	certs, addr, admin := t.TempDir(), testseed.FreeAddress(t), testseed.FreeAddress(t)
	millrace(t, "", "cert", "init", "--dir", certs).want(t, 0)
	ca := filepath.Join(certs, "ca.pem")
	node := start(t, "server", "--data", t.TempDir(), "--listen", addr, "--registry-listen", "none", "--admin-listen", admin,
		"--admin-tls-cert", filepath.Join(certs, "server.pem"), "--admin-tls-key", filepath.Join(certs, "server.key"))
	node.until(t, "listening on")
	millrace(t, "", "cluster", "wait", "--brokers", addr).want(t, 0)
	millrace(t, "", "ready", "https://"+admin, "--tls-ca", ca).want(t, 0, "ready")
	millrace(t, "", "ready", "https://"+admin).want(t, 1, "certificate")
	millrace(t, "", "ready", "http://"+admin).want(t, 1, "HTTPS")
	millrace(t, "", "ready", admin).want(t, 2, "http://HOST:PORT")
	millrace(t, "", "ready", "https://"+admin+"/livez").want(t, 2, "without a user or a path")
	millrace(t, "", "ready", "https://"+admin, "--tls-ca", file(t, "empty.pem", "")).want(t, 2, "no PEM certificate")

	unready := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no majority\nthe disk\x1b[2J has failed", http.StatusServiceUnavailable)
	}))
	defer unready.Close()
	o := millrace(t, "", "ready", unready.URL)
	if o.want(t, 1, "is not ready", "no majority; the disk"); strings.Contains(o.stderr, "\x1b") {
		t.Errorf("the answer controls the terminal: %q", o.stderr)
	}
}
