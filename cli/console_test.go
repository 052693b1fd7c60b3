package cli

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const countToThree = "pipeline: three\nsources: {n: {generate: {rows: 3, fields: [{name: id, kind: sequence}]}}}\nsinks: {out: {from: n, stdout: {}}}\n"

// visitor follows the link that a command has printed.
type visitor struct {
	link, token, linkFile string
	tls                   *tls.Config
}

func visit(t *testing.T, b *background) visitor {
	t.Helper()
	b.until(t, "console at ")
	m := regexp.MustCompile(`console at (\S+)(?: .* is in (.*)\))?`).FindStringSubmatch(b.stderr.String())
	v := visitor{link: m[1], linkFile: m[2]}
	if v.linkFile != "" {
		text, err := os.ReadFile(v.linkFile)
		if info, _ := os.Stat(v.linkFile); err != nil || info.Mode().Perm() != 0o600 {
			t.Fatalf("the link file: %v, %v", info, err)
		}
		if _, v.token, _ = strings.Cut(strings.TrimSpace(string(text)), "/#token="); strings.Contains(b.stderr.String(), v.token) {
			t.Fatal("the token is printed, although not to a terminal")
		}
	}
	return v
}

func (v visitor) open(t *testing.T, path string) *http.Response {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, v.link+path, nil)
	if v.token != "" {
		req.Header.Set("Authorization", "Bearer "+v.token)
	}
	resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: v.tls, DisableKeepAlives: true}}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

func wantResponse(t *testing.T, resp *http.Response, status int, text string) {
	t.Helper()
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != status || !strings.Contains(string(body), text) {
		t.Errorf("%s: got %d %s, want %d %s", resp.Request.URL.Path, resp.StatusCode, body, status, text)
	}
}

func TestConsoleStaysOpenAfterARun(t *testing.T) {
	t.Parallel()
	b := start(t, "run", file(t, "p.yaml", countToThree), "--data", t.TempDir(), "--listen", "none", "--admin-listen", "127.0.0.1:0", "--keep-open")
	b.until(t, "three has ended")
	v := visit(t, b)
	wantResponse(t, visitor{link: v.link}.open(t, "/v1/pipelines"), 401, "token")
	wantResponse(t, v.open(t, "/v1/pipelines"), 200, `"state":"ended"`)
	wantResponse(t, v.open(t, "/v1/pipelines/three/results/sink.out"), 200, `"values":[2]`)
	events := v.open(t, "/v1/events")
	if status := b.stop(t); status != exitOK {
		t.Errorf("exit status %d", status)
	}
	wantResponse(t, events, 200, `"reason":"shutdown"`)
	if _, err := os.Stat(v.linkFile); err == nil {
		t.Error("the link file remains")
	}
}

func TestConsoleOfASecuredServerAndItsClient(t *testing.T) {
	t.Parallel()
	dir, addr, password := t.TempDir(), testseed.FreeAddress(t), file(t, "password", "correct-horse")
	at := func(name string) string { return filepath.Join(dir, "certs", name) }
	millrace(t, "", "cert", "init", "--dir", at("")).want(t, exitOK)
	server := start(t, "server", "--data", t.TempDir(), "--listen", "sasl_plaintext://"+addr, "--authorize", "--first-user", "anna",
		"--first-user-password-file", password, "--admin-listen", "127.0.0.1:0", "--admin-tls-cert", at("server.pem"), "--admin-tls-key", at("server.key"))
	v := visit(t, server)
	v.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	if ca, err := os.ReadFile(at("ca.pem")); err != nil || !v.tls.RootCAs.AppendCertsFromPEM(ca) {
		t.Fatalf("no CA: %v", err)
	}
	as := func(credentials string) visitor {
		return visitor{link: strings.Replace(v.link, "https://", "https://"+credentials+"@", 1), tls: v.tls}
	}
	run := start(t, "run", file(t, "p.yaml", countToThree), "--brokers", addr, "--user", "anna", "--password-file", password,
		"--admin-listen", "127.0.0.1:0", "--keep-open")
	run.until(t, "three has ended")

	wantResponse(t, v.open(t, "/metrics"), 200, "go_goroutines")
	wantResponse(t, v.open(t, "/v1/pipelines"), 401, "log in")
	wantResponse(t, as("anna:wrong").open(t, "/v1/pipelines"), 401, "wrong")
	server.until(t, "authentication failed")
	wantResponse(t, as("anna:correct-horse").open(t, "/v1/pipelines"), 200, `"name":"three","local":false`)

	own := visit(t, run)
	wantResponse(t, visitor{link: own.link}.open(t, "/readyz"), 200, "ready")
	wantResponse(t, visitor{link: own.link}.open(t, "/v1/pipelines"), 401, "token")
	wantResponse(t, own.open(t, "/v1/pipelines"), 200, `"local":true`)
}
