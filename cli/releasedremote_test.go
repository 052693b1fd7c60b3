package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// lenientSchemas are Avro schemas, by subject, that a release registered although Avro's rules forbid them.
var lenientSchemas = map[string]string{
	"orders-value": `{"type":"record","name":"Order","namespace":"my-shop","fields":[{"name":"id","type":"long"},{"name":"note","type":"string","default":null}]}`,
	"fields":       `{"type":"record","name":"Line","fields":[{"name":"order-id","type":"int"}]}`,
	"symbols":      `{"type":"enum","name":"Stock","symbols":["in stock"],"default":"unknown"}`,
}

// TestRemoteReleaseResumes: the release was killed with schemas in its registry, an open delivery in an
// outbox, and marks for files that it had read. The directory has moved since. Those marks hold only modification times,
// which the archive has not kept, so the user must confirm that the files are the same.
func TestRemoteReleaseResumes(t *testing.T) {
	testseed.Slow(t) // it waits for the source to find a new file, and cannot run in parallel
	for _, archive := range stateArchives(t, "remote") {
		dir, addr := t.TempDir(), ownAddress(t)
		unpack(t, archive, dir)
		t.Chdir(dir)
		requests := receiveHooks(t, math.MaxInt64)
		b := start(t, "run", filepath.Join(filepath.Dir(archive), "remote.yaml"), "--data", "data", "--listen", addr, "--registry-listen", "127.0.0.1:0", "--accept-gap")
		registry := registryOf(t, b)
		for subject, schema := range lenientSchemas {
			stored := askRegistry(t, registry+"/subjects/"+subject+"/versions/1", nil)
			again := askRegistry(t, registry+"/subjects/"+subject+"/versions", map[string]string{"schema": schema}) // as a serializer does
			if stored["schema"] != schema || again["id"] != stored["id"] {
				t.Errorf("subject %s has %v, and registering it again gives %v", subject, stored, again)
			}
		}

		b.until(t, "running remote")
		produceOrder(t, addr, 3)
		openKey, err := os.ReadFile("open-key")
		if got := testwait.Receive(t, "the open delivery", requests); err != nil || got != (hookRequest{string(openKey), `{"id":2,"note":"n"}`}) {
			t.Errorf("the open delivery had the key %s (%v), and is repeated as %+v", openKey, err, got)
		}
		if got := testwait.Receive(t, "the next delivery", requests); got.body != `{"id":3,"note":"n"}` || got.key == string(openKey) {
			t.Errorf("the next delivery is %+v", got)
		}
		got := millrace(t, "", "consume", "reread", "--follow", "-n", "3", "--brokers", addr)
		if rows := slices.Sorted(strings.FieldsSeq(got.stdout)); strings.Join(rows, "") != `{"id":1}{"id":2}{"id":3}` {
			t.Errorf("the files were read as %q:\n%s", rows, b.stderr.String())
		}
		b.stop(t)
	}
}

type hookRequest struct{ key, body string }

// receiveHooks serves HOOK_URL. It accepts so many requests, and is unavailable for the others.
func receiveHooks(t *testing.T, accepted int64) <-chan hookRequest {
	requests := make(chan hookRequest, 1000)
	var count atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the test compares it
		if count.Add(1) > accepted {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		requests <- hookRequest{r.Header.Get("Idempotency-Key"), strings.TrimSpace(string(body))}
	}))
	t.Cleanup(s.Close)
	t.Setenv("HOOK_URL", s.URL)
	return requests
}

func produceOrder(t *testing.T, addr string, id int) {
	t.Helper()
	millrace(t, fmt.Sprintf(`{"id": %d, "note": "n"}`, id), "produce", "orders", "--schema", "latest", "--brokers", addr).want(t, 0)
}

// registryOf waits for a node's registry, and returns its URL.
func registryOf(t *testing.T, node *background) string {
	t.Helper()
	node.until(t, "schema registry at ")
	return regexp.MustCompile(`schema registry at (\S+)`).FindStringSubmatch(node.stderr.String())[1]
}

// askRegistry posts body, or gets the URL if it is nil.
func askRegistry(t *testing.T, url string, body map[string]string) (answer map[string]any) {
	t.Helper()
	var resp *http.Response
	text, err := json.Marshal(body)
	if body == nil {
		resp, err = http.Get(url)
	} else if err == nil {
		resp, err = http.Post(url, "application/json", bytes.NewReader(text))
	}
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v, %v", url, resp.Status, answer, err)
	}
	return answer
}
