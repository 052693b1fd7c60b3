package cli

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// renewFile replaces a file's content.
func renewFile(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path+"~", []byte(text), 0o600), os.Rename(path+"~", path)); err != nil {
		t.Fatal(err)
	}
}

// mountCertificates points link at new certificates under a new authority, and returns their own folder.
func mountCertificates(t *testing.T, link string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "certs")
	millrace(t, "", "cert", "init", "--dir", dir).want(t, exitOK)
	swapLink(t, link, dir)
	return dir
}

func swapLink(t *testing.T, link, to string) {
	t.Helper()
	if err := errors.Join(os.Symlink(to, link+"~"), os.Rename(link+"~", link)); err != nil {
		t.Fatal(err)
	}
}

// A worker retried with its old certificate without end, and exited when its password had changed.
func TestAWorkerOutlivesItsCertificateAndPassword(t *testing.T) {
	t.Parallel()
	data, password := t.TempDir(), file(t, "password", "first-password")
	plain, secure := ownAddress(t), ownAddress(t)
	theirs, ours := filepath.Join(t.TempDir(), "server"), filepath.Join(t.TempDir(), "worker")
	swapLink(t, ours, mountCertificates(t, theirs))
	serve := func() *background {
		b := start(t, "server", "--data", data, "--listen", plain, "--listen", "sasl_ssl://"+secure+"?client-cert=require",
			"--tls-cert", theirs+"/server.pem", "--tls-key", theirs+"/server.key", "--tls-client-ca", theirs+"/ca.pem", "--first-user", "anna", "--first-user-password-file", password)
		b.until(t, "listening on")
		return b
	}
	node := serve()
	millrace(t, "", "topic", "create", "in", "-b", plain).want(t, exitOK)
	worker := start(t, "run", file(t, "p.yaml", "pipeline: p\nsources: {s: {topic: in, schema: {id: string}}}\nsinks: {out: {from: s, stdout: {}}}\n"),
		"--data", t.TempDir(), "--brokers", secure, "--user", "anna", "--password-file", password,
		"--tls-server-name", "localhost", "--tls-ca", ours+"/ca.pem", "--tls-cert", ours+"/client.pem", "--tls-key", ours+"/client.key")
	pass := func(id string) {
		millrace(t, `{"id":"`+id+`"}`, "produce", "in", "-b", plain).want(t, exitOK)
		worker.waitFor(t, id, func() bool { return strings.Contains(worker.stdout.String(), id) })
	}
	pass("before")

	millrace(t, "", "user", "password", "anna", "--new-password-file", file(t, "next", "second-password"), "-b", plain).want(t, exitOK)
	node.stop(t)
	renewed := mountCertificates(t, theirs)
	node = serve()
	node.until(t, "handshake")
	swapLink(t, ours, renewed)
	node.until(t, "authentication failed")
	renewFile(t, password, "second-password")
	pass("after")
	worker.stop(t) // before its server
}

// statusAt sends a request over a new connection, and returns its status, or 0.
func statusAt(method, url, token, ca string) int {
	trusted, _ := os.ReadFile(ca)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(trusted)
	r, _ := http.NewRequest(method, url, strings.NewReader(`{"id":"`+rand.Text()+`"}`))
	r.Header.Set("Authorization", "Bearer "+token)
	response, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

// The listeners of a run kept their first certificate and tokens, and its requests their first headers.
func TestARunFollowsItsTokensAndCertificate(t *testing.T) {
	const old, renewed = "the-first-long-token", "the-second-long-token"
	var seen lockedBuffer
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(&seen, r.URL.Path, r.Header.Get("Key"))
		fmt.Fprint(w, `{"a":"b"}`)
	}))
	t.Cleanup(service.Close)
	token, readers := file(t, "token", old), file(t, "readers", "read-"+old)
	certs, address := filepath.Join(t.TempDir(), "certs"), testseed.FreeAddress(t)
	mountCertificates(t, certs)
	t.Setenv("RENEWED_FILE", token)
	b := start(t, "run", file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources:
  in: {http_server: {listen: %q, token: "${RENEWED}", tls: {cert: %[2]s/server.pem, key: %[2]s/server.key}}, schema: {id: string}}
operators:
  more: {from: in, lookup: {url: "%[3]s/{id}/lookup/${RENEWED}", headers: {Key: "${RENEWED}"}, schema: {a: string}}}
sinks:
  out: {from: more, http: {url: "%[3]s/sink/${RENEWED}", headers: {Key: "${RENEWED}"}}}
`, address, certs, service.URL)), "--data", t.TempDir(), "--listen", "none", "--admin-listen", "127.0.0.1:0", "--admin-login-file", token, "--admin-token-file", readers)
	api := visit(t, b).link + "/v1/pipelines"
	expect := func(token, want string) {
		t.Helper()
		b.waitFor(t, want, func() bool {
			return want == fmt.Sprint(statusAt("POST", "https://"+address, token, certs+"/ca.pem"), statusAt("GET", api, token, ""), statusAt("GET", api, "read-"+token, ""))
		})
	}
	expect(old, "202 200 403")
	mountCertificates(t, certs)
	renewFile(t, token, renewed)
	renewFile(t, readers, "read-"+renewed)
	expect(old, "401 401 401")
	b.waitFor(t, "requests with the renewed token", func() bool {
		expect(renewed, "202 200 403")
		return holdsAll(seen.String(), "/lookup/"+renewed+" "+renewed, "/sink/"+renewed+" "+renewed) == nil
	})

	// The connectors' warnings went to slog's default logger.
	renewFile(t, token, "")
	renewFile(t, certs+"/server.key", "")
	b.waitFor(t, "warnings in the run's own log", func() bool {
		expect(renewed, "202 200 403")
		return holdsAll(b.stderr.String(), "pipeline=p from=RENEWED_FILE", certs+"/server.") == nil
	})
}

// consume --share exited if the server had a new password before its file.
func TestAQueueMemberOutlivesItsPassword(t *testing.T) {
	t.Parallel()
	testseed.Slow(t)
	plain, secure := ownAddress(t), ownAddress(t)
	password := file(t, "password", "first-password")
	start(t, "server", "--data", t.TempDir(), "--listen", plain, "--listen", "sasl_plaintext://"+secure, "--first-user", "anna", "--first-user-password-file", password).until(t, "listening on")
	millrace(t, "", "config", "set", "group/g", "share.auto.offset.reset=earliest", "-b", plain).want(t, exitOK)
	millrace(t, "before", "produce", "in", "-b", plain).want(t, exitOK)
	member := start(t, "consume", "in", "--follow", "--share", "g", "-b", secure, "--user", "anna", "--password-file", password)
	member.untilRows(t)
	millrace(t, "", "user", "delete", "anna", "-b", plain).want(t, exitOK) // which closes its connections
	member.until(t, "waiting for renewed credentials")
	renewFile(t, password, "second-password")
	millrace(t, "", "user", "password", "anna", "--create", "--new-password-file", password, "-b", plain).want(t, exitOK)
	millrace(t, "after", "produce", "in", "-b", plain).want(t, exitOK)
	member.waitFor(t, "the next record", func() bool { return strings.Contains(member.stdout.String(), "after") })
}
