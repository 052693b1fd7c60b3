//go:build linux

package age

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// hooks is the sender and the receiver around the pipeline of that name. Both trust only the newest certificates,
// and use each connection once.
type hooks struct {
	source             string // the pipeline's address
	receiver           *httptest.Server
	sending, receiving atomic.Pointer[tls.Config]

	mu   sync.Mutex
	sent []int           // days
	got  []int           // likewise
	seen map[string]bool // by Idempotency-Key
}

func newHooks(t *testing.T) *hooks {
	h := &hooks{source: freeAddress(t), seen: map[string]bool{}}
	h.receiver = httptest.NewUnstartedServer(h)
	h.receiver.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return h.receiving.Load(), nil }}
	h.receiver.Config.ErrorLog = log.New(io.Discard, "", 0)
	h.receiver.Config.SetKeepAlivesEnabled(false)
	h.receiver.StartTLS()
	t.Cleanup(h.receiver.Close)
	return h
}

func (h *hooks) send(day int) error {
	client := http.Client{Timeout: testwait.Limit, Transport: &http.Transport{TLSClientConfig: h.sending.Load(), DisableKeepAlives: true}}
	resp, err := client.Post("https://"+h.source, "application/json", strings.NewReader(fmt.Sprintf(`{"day": %d}`, day)))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sent = append(h.sent, day)
	if resp.StatusCode != http.StatusAccepted {
		return fmt.Errorf("http_server answers %s", resp.Status)
	}
	return nil
}

func (h *hooks) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var row struct{ Day int }
	if json.NewDecoder(r.Body).Decode(&row) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if key := r.Header.Get("Idempotency-Key"); !h.seen[key] {
		h.seen[key] = true
		h.got = append(h.got, row.Day)
	}
}

// compare checks that all days have arrived in order. Only a request that was repeated may have arrived twice.
func (h *hooks) compare() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.got) > len(h.sent) || !slices.Equal(slices.Compact(slices.Clone(h.got)), slices.Compact(slices.Clone(h.sent))) {
		return fmt.Errorf("the webhook has got the days %v, of %d requests", h.got, len(h.sent))
	}
	return nil
}

// renewCertificates replaces all certificates and keys. As in any rotation, the processes trust an authority from one
// renewal before its use until one after.
func (s *site) renewCertificates() {
	s.renewals++
	issued := func(renewal int, name string) string {
		dir := s.path(fmt.Sprint("authority", renewal))
		if _, err := os.Stat(dir); err != nil {
			rig.Must(s.t, "cert", "init", "--dir", dir)
		}
		return s.read(dir + "/" + name)
	}
	s.write("tls/ca.pem", issued(s.renewals-1, "ca.pem")+issued(s.renewals, "ca.pem")+issued(s.renewals+1, "ca.pem"))
	for _, name := range []string{"server.key", "server.pem", "client.key", "client.pem"} {
		s.write("tls/"+name, issued(s.renewals, name))
	}
	newest := x509.NewCertPool()
	newest.AppendCertsFromPEM([]byte(issued(s.renewals, "ca.pem")))
	pair, err := tls.LoadX509KeyPair(s.path("tls/server.pem"), s.path("tls/server.key"))
	s.must(err)
	s.hooks.sending.Store(&tls.Config{RootCAs: newest})
	s.hooks.receiving.Store(&tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: newest, ClientAuth: tls.RequireAndVerifyClientCert})
}
