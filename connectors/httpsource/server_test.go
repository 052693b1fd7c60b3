package httpsource

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/contract/connectorenv"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

var loggedURL = regexp.MustCompile(`url=(\S+)`)

// lastURL returns where a source has last begun to listen.
func lastURL(j *journal) string {
	all := loggedURL.FindAllStringSubmatch(j.String(), -1)
	return all[len(all)-1][1]
}

// listen starts an http_server source with more options, and returns its URL.
func listen(t testing.TB, options, keys string, record ...string) (*connectortest.Inbox, string) {
	t.Helper()
	plan := planOf(t, `http_server: {listen: "127.0.0.1:0", path: /in, %s}, %s`, options, keys)
	box, j := connectortest.NewInbox(), &journal{}
	box.Start(t, plan.Intake, j.env().WithService(connectorenv.RecordParts(record))).AwaitConnected()
	return box, lastURL(j)
}

// post sends a body with headers, given as names and values. The status of a failed request is 0.
func post(c *http.Client, url string, body io.Reader, headers ...string) *http.Response {
	r, _ := http.NewRequest(http.MethodPost, url, body)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Close = true
	response, err := c.Do(r)
	if err != nil {
		return &http.Response{Status: err.Error()}
	}
	_ = response.Body.Close()
	return response
}

func wantStatus(t *testing.T, want int, url, body string, headers ...string) {
	t.Helper()
	if got := post(http.DefaultClient, url, strings.NewReader(body), headers...); got.StatusCode != want {
		t.Errorf("%.40q with %q: got %s, want %d", body, headers, got.Status, want)
	}
}

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

func TestServerConformance(t *testing.T) {
	j := &journal{}
	connectortest.TestIntake(t, connectortest.Intake{Env: j.env(), New: func(t *testing.T) (*connectors.IntakePlan, func(string)) {
		var senders sync.WaitGroup
		t.Cleanup(senders.Wait)
		return planOf(t, `http_server: "127.0.0.1:0", `+numbers).Intake, func(value string) {
			senders.Go(func() {
				for t.Context().Err() == nil && post(http.DefaultClient, lastURL(j), strings.NewReader(value)).StatusCode != http.StatusAccepted {
					time.Sleep(time.Millisecond)
				}
			})
		}
	}})
}

func TestServerSplitsBodies(t *testing.T) {
	for _, c := range []struct{ format, body, want string }{
		{"json", `{"n": 1}`, `{"n": 1}`},
		{"json", "\ufeff[{\"n\": 1},\n 2]", `{"n": 1} | 2`},
		{"json", "{\"n\":1}\r\n\n{\"n\":\n2}\n", "{\"n\":1} | {\"n\":\n2}"},
		{"json", `[]`, ``},
		{"csv", "x,n\n\"a\nb\",1\n\nc,2", "x,n\n\"a\nb\",1 | x,n\nc,2"},
		{"csv", "\xff\xfen\x00\n\x001\x00\n\x00", "n\n1"},
		{"csv", "n\r1\r2\r", "n\n1 | n\n2"},
		{"json", "\xfe\xff\x00{\x00}", "{}"},
		{"{csv: {header: false}}", "1\n2\n", "1 | 2"},
	} {
		box, url := listen(t, "", "format: "+c.format+", "+numbers)
		wantStatus(t, 202, url, c.body)
		wantStatus(t, 202, url, gzipped(c.body), "Content-Encoding", "gzip")
		if all := box.Records(); describe(all[:len(all)/2]) != c.want || describe(all[len(all)/2:]) != c.want {
			t.Errorf("%q: got %q, want %q twice", c.body, describe(all), c.want)
		}
	}
}

func TestServerRefusesWholeRequests(t *testing.T) {
	box, url := listen(t, "max_body: 256KiB", numbers)
	large := strings.Repeat(" ", 256<<10) + "{}"
	wantStatus(t, 400, url, "")
	wantStatus(t, 400, url, "{\"n\":1}\n{\"n\":")
	wantStatus(t, 400, url, `[{"n":1},`)
	wantStatus(t, 400, url, "{}", "Content-Encoding", "gzip")
	wantStatus(t, 403, url, "{}", "Origin", "http://127.0.0.1:1")
	wantStatus(t, 404, url+"/more", "{}")
	// This sender waits for the answer, as curl does. One that is still writing may see only a reset.
	patient := &http.Client{Transport: &http.Transport{ExpectContinueTimeout: testwait.Limit}}
	if got := post(patient, url, strings.NewReader(large), "Expect", "100-continue"); got.StatusCode != 413 {
		t.Errorf("a large body of known length: %s", got.Status)
	}
	wantStatus(t, 413, url, gzipped(large), "Content-Encoding", "gzip")
	wantStatus(t, 413, url, strings.Repeat("{}", maxRequestRows+1))
	wantStatus(t, 415, url, "{}", "Content-Encoding", "br")
	if got := post(http.DefaultClient, url, io.MultiReader(strings.NewReader(large))); got.StatusCode != 413 {
		t.Errorf("a large body of unknown length: %s", got.Status)
	}
	got, err := http.Get(url)
	if err != nil || got.Body.Close() != nil || got.StatusCode != 405 || got.Header.Get("Allow") != "POST" {
		t.Errorf("GET: %v, %v", got, err)
	}
	csv, csvURL := listen(t, "", "format: csv, "+numbers)
	wantStatus(t, 400, csvURL, "x,y\n1,2\n")
	if stored := append(box.Values(), csv.Values()...); len(stored) > 0 {
		t.Errorf("stored %q", stored)
	}
}

func TestServerAnswersForTheIntake(t *testing.T) {
	box, url := listen(t, "", numbers)
	box.Around(func(*connectortest.Receiver, func() error) error { return connectors.Transient(errors.New("down")) })
	if got := post(http.DefaultClient, url, strings.NewReader("{}")); got.StatusCode != 503 || got.Header.Get("Retry-After") == "" {
		t.Errorf("while the log is down: %s, %v", got.Status, got.Header)
	}
	box.Around(func(*connectortest.Receiver, func() error) error { return connectors.ErrRecordRefused })
	wantStatus(t, 413, url, "{}")
}

func TestServerStoresOnlyNamedHeaders(t *testing.T) {
	box, url := listen(t, "token: hunter2", numbers, "time", "headers.x-id", "headers.Absent")
	wantStatus(t, 202, url, "{}{}", "Authorization", "bearer hunter2", "X-Id", "7", "X-Api-Key", "k", "Traceparent", "t")
	if got, want := describe(box.Records()), "{} traceparent=t headers.x-id=7 | {} traceparent=t headers.x-id=7"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	plan := planOf(t, `http_server: {listen: "127.0.0.1:0", secret: hunter2, signature_header: x-sig}, `+numbers)
	for _, name := range []string{"authorization", "Cookie", "X-Sig"} {
		wantSetupError(t, plan.Check(t.Context(), connectors.Env{}.WithService(connectorenv.RecordParts{"headers." + name})), "holds credentials")
	}
}

func TestServerChecksCredentials(t *testing.T) {
	box, url := listen(t, "token: hunter2", numbers)
	wantStatus(t, 401, url, "{}")
	wantStatus(t, 401, url, "{}", "Authorization", "Bearer hunter")
	wantStatus(t, 401, url, "{}", "Authorization", "Basic hunter2")

	// The second test case of RFC 4231.
	const body, sum = "what do ya want for nothing?", "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
	signed, url := listen(t, "secret: Jefe, signature_header: X-Sig", "format: lines")
	wantStatus(t, 401, url, body)
	wantStatus(t, 401, url, body+" ", "X-Sig", sum)
	wantStatus(t, 401, url, gzipped(body), "X-Sig", sum, "Content-Encoding", "gzip")
	wantStatus(t, 202, url, body, "X-Sig", "sha256="+sum)
	wantStatus(t, 202, url, body, "X-Sig", "W9zBRr9gdU5qBCQmCJV1x1oAPwidJzmDnexYuWTsOEM=")
	if len(box.Values()) != 0 || len(signed.Values()) != 2 {
		t.Errorf("stored %q and %q", box.Values(), signed.Values())
	}
}

func TestStandardWebhooks(t *testing.T) {
	g, err := parse(`http_server: {listen: "127.0.0.1:0", secret: whsec_c2VjcmV0}, ` + numbers)
	if err != nil {
		t.Fatal(err)
	}
	c, _ := planCredentials(g.Nodes[0].Config)
	// From: printf 'a.1000.{}' | openssl dgst -sha256 -hmac secret -binary | base64
	h := http.Header{idHeader: {"a"}, timeHeader: {"1000"}, signatureHeader: {"v1,AAAA v1,yiwWPTaSdaUTj+dmmeMscBoPhFU0kVfZIAhvB8uKmn8="}}
	for seconds, want := range map[int64]bool{1000: true, 1300: true, 700: true, 1301: false, 699: false} {
		if got := c.isSigned(h, []byte("{}"), time.Unix(seconds, 0)); got != want {
			t.Errorf("at %d: %v", seconds, got)
		}
	}
	if h.Set(idHeader, "b"); c.isSigned(h, []byte("{}"), time.Unix(1000, 0)) {
		t.Error("the signature fits another ID")
	}
}

func TestServerTLS(t *testing.T) {
	donor := httptest.NewTLSServer(nil) // of a certificate for 127.0.0.1, and a client that trusts it
	defer donor.Close()
	dir, pair := t.TempDir(), donor.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	file := filepath.Join(dir, "both.pem")
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := cmp.Or(err, os.WriteFile(file, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	files := "cert: '" + file + "', key: '" + file + "'"
	_, url := listen(t, "tls: {"+files+"}", numbers)
	if got := post(donor.Client(), url, strings.NewReader("{}")); got.StatusCode != 202 {
		t.Errorf("%s: %s", url, got.Status)
	}
	_, url = listen(t, "tls: {"+files+", ca: '"+file+"'}", numbers)
	if got := post(donor.Client(), url, strings.NewReader("{}")); got.StatusCode != 0 {
		t.Errorf("without a client certificate: %s", got.Status)
	}
	plan := planOf(t, `http_server: {listen: "127.0.0.1:0", tls: {cert: none, key: none}}, `+numbers)
	wantSetupError(t, plan.Check(t.Context(), connectors.Env{Dir: dir}), "tls.cert")
}

func TestServerAddressInUse(t *testing.T) {
	plan := planOf(t, `http_server: "%s", `+numbers, strings.TrimPrefix(serveURL(t, nil), "http://"))
	wantSetupError(t, connectortest.NewInbox().Start(t, plan.Intake, connectors.Env{}).Wait(), "its own address")
}

func BenchmarkSplitJSON(b *testing.B) {
	body := []byte("[" + strings.Repeat(`{"id":"o-123456","country":"DE","total":12.5,"at":"2026-01-31T10:00:00Z"},`, 1000) + "{}]")
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		_ = splitJSON(body, nil, func([]byte) error { return nil })
	}
}
