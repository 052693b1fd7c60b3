//go:build unix

package iceberg

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/millrace/millrace/conformance/rig"
)

// SeaweedFS's catalog is written independently of Iceberg's code, checks signatures, and announces no prefix. Its
// commits are not atomic, so each sink has a namespace to itself.
func TestSeaweedFS(t *testing.T) {
	t.Parallel()
	l := lake{T: t, store: rig.StartSeaweedCatalog(t)}
	l.catalog, l.peers = "http://"+l.store.Catalog, startPeers(t, l.store, "")
	l.signed(http.MethodPut, l.store.Endpoint()+"/buckets", `{"name": "tables"}`)

	j := l.numbersJob("web").edited(l.catalog, fmt.Sprintf("{url: %q, prefix: tables, sigv4: s3tables}", l.catalog),
		"web.events", "events.web", "web.totals", "totals.web")
	j.edited("create: true", "create: true, access_key: testkey, secret_key: wrongsecret").refuses("the catalog answered", "credentials")
	j.succeeds("lint --connect")
	j.succeeds("run")
	j.add(events(10, 20))
	j.succeeds("run")
	for namespace, rows := range map[string]string{"events": events(0, 20), "totals": totals(20)} {
		var loaded struct {
			Metadata string `json:"metadata-location"`
		}
		if err := json.Unmarshal(l.signed(http.MethodGet, l.catalog+"/v1/tables/namespaces/"+namespace+"/tables/web", ""), &loaded); err != nil {
			t.Fatal(err)
		}
		l.expectOf("pyiceberg duckdb", loaded.Metadata, rows, "k > 3")
	}
}

// signed sends a request with the store's key, and returns the answer.
func (l lake) signed(method, url, body string) []byte {
	l.Helper()
	r, _ := http.NewRequestWithContext(l.Context(), method, url, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	r.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(body))))
	response, err := http.DefaultClient.Do(signer.SignV4(*r, rig.AccessKey, rig.SecretKey, "", rig.Region))
	if err != nil {
		l.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		l.Fatalf("%s: %s, %v: %s", url, response.Status, err, answer)
	}
	return answer
}
