package registryclient

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
)

var seven = codec.SchemaID{Number: 7}

// connect returns a client of a mock, with secrets in every part of its URL.
func connect(t *testing.T, handle http.HandlerFunc) (*Client, *httptest.Server) {
	t.Helper()
	web := httptest.NewServer(http.StripPrefix("/secret-path", handle))
	t.Cleanup(web.Close)
	c, err := New(Options{URL: strings.Replace(web.URL, "//", "//secret-user:secret%2Fword@", 1) + "/secret-path"})
	if err != nil {
		t.Fatal(err)
	}
	return c, web
}

// answers serves bodies by method and path, and 40401 for the rest.
func answers(requests *atomic.Int32, bodies map[string]string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, ok := bodies[r.Method+" "+r.URL.RequestURI()]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
			body = `{"error_code":40401}`
		}
		io.WriteString(w, body)
	}
}

func kind(err error) string {
	_, setup := errors.AsType[*codec.SetupError](err)
	switch {
	case err != nil && strings.Contains(err.Error(), "secret"):
		return "leak"
	case errors.Is(err, codec.ErrTransient):
		return "outage"
	case setup:
		return "setup"
	case errors.Is(err, codec.ErrNoSchema):
		return "bad row"
	}
	return fmt.Sprint(err)
}

func TestOnlyTheRegistrysOwnAnswerMakesABadRow(t *testing.T) {
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{404, `{"error_code":40403,"message":"Schema not found"}`, "bad row"},
		{404, `<html>/secret-path not found</html>`, "outage"},
		{404, `{"message":"no route to /secret-path"}`, "outage"},
		{404, ``, "outage"},
		{404, `{"error_code":404,"message":"HTTP 404 Not Found"}`, "setup"},
		{404, `{"error_code":40401}`, "setup"},
		{500, `{"error_code":40403}`, "outage"},
		{503, `secret-user is throttled`, "outage"},
		{429, ``, "outage"},
		{401, `who is secret-user?`, "setup"},
		{403, `{"error_code":40301}`, "setup"},
		{302, ``, "setup"},
		{200, `<html>log in</html>`, "outage"},
		{200, `{}`, "outage"},
		{200, `{"schema":7}`, "outage"},
		{200, strings.Repeat(" ", maxResponse+1), "setup"},
	} {
		client, _ := connect(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(c.status)
			io.WriteString(w, c.body)
		})
		if _, err := client.Schema(t.Context(), seven); kind(err) != c.want {
			t.Errorf("%d %.50s: %s, want %s: %v", c.status, c.body, kind(err), c.want, err)
		}
	}
}

func TestNoAnswerIsAnOutage(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	c, _ := connect(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/schemas/ids/7" {
			panic(http.ErrAbortHandler)
		}
		cancel()
		<-r.Context().Done()
	})
	if _, err := c.Schema(ctx, seven); kind(err) != "outage" {
		t.Errorf("a broken connection: %v", err)
	}
	if _, err := c.Schema(ctx, codec.SchemaID{Number: 8}); !errors.Is(err, context.Canceled) || kind(err) == "leak" {
		t.Errorf("a canceled request: %v", err)
	}
}

func TestReferencesAreFollowedOnce(t *testing.T) {
	var requests atomic.Int32
	const toA, toB = `{"name":"a","subject":"x/a","version":1}`, `{"name":"b","subject":"..","version":2}`
	c, _ := connect(t, answers(&requests, map[string]string{
		"GET /schemas/guids/01000000-0000-0000-0000-000000000000": `{"schema":"root","schemaType":"PROTOBUF","references":[` + toA + `,` + toB + `]}`,
		"GET /subjects/x%2Fa/versions/1?deleted=true":             `{"schema":"A","references":[` + toB + `]}`,
		"GET /subjects/%2E%2E/versions/2?deleted=true":            `{"schema":"B","references":[` + toA + `]}`,
		"GET /schemas/ids/7":                                      `{"schema":"root","references":[{"name":"gone","subject":"gone","version":1}]}`,
	}))
	for range 2 {
		s, err := c.Schema(t.Context(), codec.SchemaID{GUID: [16]byte{1}})
		if err != nil || fmt.Sprint(s.Type, s.Imports) != "PROTOBUFmap[a:A b:B]" || requests.Load() != 3 {
			t.Fatalf("after %d requests: %v, %v", requests.Load(), s, err)
		}
	}
	if _, err := c.Schema(t.Context(), seven); kind(err) != "setup" {
		t.Errorf("a missing reference: %v", err)
	}
}

// A record whose subject was in the context .eu was read with the schema that had its ID in the default context.
func TestAnIDBelongsToItsSubjectsContext(t *testing.T) {
	const refers = `"references":[{"name":"a","subject":"a","version":1}]`
	c, _ := connect(t, answers(new(atomic.Int32), map[string]string{
		"GET /schemas/ids/7":                           `{"schema":"stock",` + refers + `}`,
		"GET /schemas/ids/7?subject=%3A.eu%3Aorders":   `{"schema":"order",` + refers + `}`,
		"GET /schemas/ids/7?subject=%3A.eu%3A":         `{"schema":"order",` + refers + `}`,
		"GET /schemas/ids/7?subject=orders":            `{"schema":"order","subject":":.eu:orders",` + refers + `}`,
		"GET /subjects/a/versions/1?deleted=true":      `{"schema":"default"}`,
		"GET /subjects/:.eu:a/versions/1?deleted=true": `{"schema":"eu","references":[{"name":"b","subject":"b","version":1},{"name":"c","subject":":.us:c","version":1}]}`,
		"GET /subjects/:.eu:b/versions/1?deleted=true": `{"schema":"eu"}`,
		"GET /subjects/:.us:c/versions/1?deleted=true": `{"schema":"us"}`,
	}))
	const order, stock = "order map[a:eu b:eu c:us]", "stock map[a:default]"
	for subject, want := range map[string]string{"": stock, "other": stock, "orders": order, ":.eu:orders": order, ":.eu:other": order} {
		s, err := c.Schema(t.Context(), codec.SchemaID{Number: 7, Subject: subject})
		if err != nil || fmt.Sprint(s.Text, " ", s.Imports) != want {
			t.Errorf("%q: got %v, %v; want %s", subject, s, err, want)
		}
	}
}

func TestEndlessReferencesAreRefused(t *testing.T) {
	var n atomic.Int32
	c, _ := connect(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"schema":"s","references":[{"name":"%d","subject":"s","version":1}]}`, n.Add(1))
	})
	if _, err := c.Schema(t.Context(), seven); kind(err) != "setup" || n.Load() > maxImports+2 {
		t.Errorf("after %d requests: %v", n.Load(), err)
	}
}

func TestVersions(t *testing.T) {
	var requests atomic.Int32
	c, _ := connect(t, answers(&requests, map[string]string{
		"GET /subjects/s/versions":        `[3,1,2]`,
		"GET /subjects/s/versions/1":      `{"schema":"one","id":5,"version":1}`,
		"GET /subjects/s/versions/3":      `{"schema":"three","id":9,"version":3}`,
		"GET /subjects/s/versions/latest": `{"schema":"three","id":9,"version":3}`,
	}))
	all, err := c.Versions(t.Context(), "s")
	if err != nil || len(all) != 2 || fmt.Sprint(*all[0], *all[1]) != "{5 s 1 AVRO one map[]} {9 s 3 AVRO three map[]}" {
		t.Fatalf("%v, %v", all, err)
	}
	requests.Store(0)
	for _, version := range []int{1, codec.Latest, codec.Latest} {
		if _, err := c.Version(t.Context(), "s", version); err != nil {
			t.Error(err)
		}
	}
	if _, err := c.Versions(t.Context(), "other"); !errors.Is(err, codec.ErrNoSubject) || requests.Load() != 3 {
		t.Errorf("after %d requests: %v", requests.Load(), err)
	}
}

func TestTLSAndPassword(t *testing.T) {
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		fmt.Fprintf(w, `{"schema":"%s %s"}`, user, password)
	}))
	web.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	web.StartTLS()
	defer web.Close()
	o := Options{URL: strings.Replace(web.URL, "//", "//ada:old@", 1), Password: "new"}
	c, _ := New(o)
	if _, err := c.Schema(t.Context(), seven); kind(err) != "setup" || !strings.Contains(err.Error(), "--registry-ca") {
		t.Errorf("an unknown authority: %v", err)
	}
	o.CA = filepath.Join(t.TempDir(), "ca.pem")
	if _, err := New(o); err == nil || !strings.HasPrefix(err.Error(), "--registry-ca: ") {
		t.Errorf("a missing file: %v", err)
	}
	if err := os.WriteFile(o.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _ = New(o)
	if s, err := c.Schema(t.Context(), seven); err != nil || s.Text != "ada new" {
		t.Errorf("%v, %v", s, err)
	}
}

func TestInvalidURLsAreNotRepeated(t *testing.T) {
	for _, address := range []string{"secret:8081", "ftp://secret", "http://u:secret%zz@h", "http://u:12/secret@h", "http://u:1#secret@h", "http://h?secret"} {
		if _, err := New(Options{URL: address}); err == nil || kind(err) == "leak" {
			t.Errorf("%s: %v", address, err)
		}
	}
}
