//go:build unix

package sinks

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

const signingKey = "twenty-four bytes or more"

// receiver verifies requests, drops repeats by their key, and fails now and then after it has taken one.
type receiver struct {
	t *testing.T

	mu       sync.Mutex
	requests int
	bodies   map[string]string // by key
	numbers  []hookRow
	tables   map[string]map[int]hookRow // by path and k
}

type hookRow struct {
	Change            string
	N, K, Seen, Total int
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return
	}
	key, mac := req.Header.Get("Idempotency-Key"), hmac.New(sha256.New, []byte(signingKey))
	fmt.Fprintf(mac, "%s.%s.%s", req.Header.Get("webhook-id"), req.Header.Get("webhook-timestamp"), body)
	var rows []hookRow
	if err := json.Unmarshal(body, &rows); err != nil || req.Header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
		r.t.Errorf("got %s with %v: %v", body, req.Header, err)
	}
	if len(rows) > 15 {
		w.WriteHeader(http.StatusRequestEntityTooLarge)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if before, repeat := r.bodies[key]; !repeat {
		r.bodies[key] = string(body)
		r.take(req.URL.Path[1:], rows)
	} else if before != string(body) {
		r.t.Errorf("%s was %s, and is now %s", key, before, body)
	}
	if r.requests++; r.requests%97 == 0 {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

func (r *receiver) take(table string, rows []hookRow) {
	for _, row := range rows {
		switch row.Change {
		case "":
			r.numbers = append(r.numbers, row)
		case "set":
			r.tables[table][row.K] = row
		default:
			delete(r.tables[table], row.K)
		}
	}
}

func (r *receiver) events() (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.numbers), nil
}

// compare also requires the order of each key's rows.
func (r *receiver) compare(n int, totals string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	want := map[int]hookRow{}
	for _, row := range r.numbers {
		sum := want[row.K]
		if next := row.K + 7*sum.Seen; row.N != next {
			r.t.Errorf("got %d, want %d", row.N, next)
			break
		}
		want[row.K] = hookRow{Change: "set", K: row.K, Seen: sum.Seen + 1, Total: sum.Total + row.N}
	}
	maps.DeleteFunc(want, func(_ int, sum hookRow) bool { return sum.Seen%3 == 0 })
	if len(r.numbers) != n || !maps.Equal(r.tables[totals], want) {
		return fmt.Errorf("%d of %d numbers; %s has %v, want %v", len(r.numbers), n, totals, r.tables[totals], want)
	}
	return nil
}

func TestWebhookSurvives(t *testing.T) {
	t.Parallel()
	totals := map[int]hookRow{} // the URL is no part of a sink's target, so the edit only moves the receiver
	r := &receiver{t: t, bodies: map[string]string{}, tables: map[string]map[int]hookRow{"totals": totals, "moved": totals}}
	address := "127.0.0.1:" + rig.FreePort(t)
	var server *http.Server
	listen := func() {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		server = &http.Server{Handler: r}
		go func(s *http.Server) { _ = s.Serve(l) }(server)
	}
	listen()
	t.Cleanup(func() { _ = server.Close() })
	survive(t, system{
		address: address, midway: "POST /events", tables: r,
		restart: func() {
			_ = server.Close()
			listen()
		},
		sink: func(address, table string) string {
			return fmt.Sprintf(`key: k, http: {url: "http://%s/%s", secret: whsec_%s, writers: 2, batch: {rows: 40, every: 100ms}}`,
				address, table, base64.StdEncoding.EncodeToString([]byte(signingKey)))
		},
	})
}
