package conformance

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/millrace/millrace/conformance/rig"
)

// strictBucket starts MinIO with a versioned bucket, behind a proxy that demands its host name and encryption.
// Programs reach that name through the proxy, so nothing resolves it.
func strictBucket(t *testing.T) *rig.Store {
	const domain = "store.test"
	t.Setenv("MINIO_DOMAIN", domain)
	t.Setenv("MINIO_KMS_SECRET_KEY", "company:"+base64.StdEncoding.EncodeToString(make([]byte, 32)))
	store := rig.StartMinIO(t)
	if err := store.Client.EnableVersioning(t.Context(), rig.Bucket); err != nil {
		t.Fatal(err)
	}
	rule := lifecycle.Rule{ID: "old-versions", Status: "Enabled", Expiration: lifecycle.Expiration{DeleteMarker: true}, NoncurrentVersionExpiration: lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 7}}
	if err := store.Client.SetBucketLifecycle(t.Context(), rig.Bucket, &lifecycle.Configuration{Rules: []lifecycle.Rule{rule}}); err != nil {
		t.Fatal(err)
	}
	forward := &httputil.ReverseProxy{Transport: &http.Transport{}, Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Host = store.Address }}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != rig.Bucket+"."+domain || r.Method == http.MethodPut && r.Header.Get("X-Amz-Server-Side-Encryption") == "" {
			t.Errorf("the bucket refuses %s %s", r.Method, r.URL)
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	rig.Program(t) // the build may need the real proxy
	t.Setenv("HTTP_PROXY", proxy.URL)
	t.Setenv("NO_PROXY", "localhost")
	t.Setenv("AWS_ENDPOINT_URL", "http://"+domain)
	return store
}

func TestEncryptedVersionedAndHostAddressedBucket(t *testing.T) {
	store := strictBucket(t)
	h := &history{Node: rig.StartNode(t, "--tier", "s3://lake/tier", "--tier-addressing", "virtual", "--tier-kms-key", "company", "-c", "log.retention.check.interval.ms=200")}
	h.write(t)
	h.query(t)

	t.Setenv("MILLRACE_S3_ADDRESSING", "virtual")
	for folder, option := range map[string]string{"kms": "kms_key: company", "aes": "encryption: AES256"} {
		h.Run(t, fmt.Sprintf(`pipeline: %s
sources:
  rows: {topic: history, schema: {id: int64}}
sinks:
  out: {from: rows, s3: {url: "s3://lake/%[1]s", addressing: virtual, %s, roll: {every: 1s}}}`, folder, option))
		rig.Until(t, func() error { return h.prints(t, totals(0), "s3://lake/"+folder+"/", "--compute", countAndSum) })
	}
	keys, err := store.Keys("")
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		folder, _, _ := strings.Cut(key, "/")
		want := map[string]string{"tier": "aws:kms", "kms": "aws:kms", "aes": "AES256"}[folder]
		info, err := store.Client.StatObject(t.Context(), rig.Bucket, key, minio.StatObjectOptions{})
		if got := info.Metadata.Get("X-Amz-Server-Side-Encryption"); got != want && !strings.Contains(key, "/marker/") {
			t.Errorf("%s has the encryption %q: %v", key, got, err)
		}
	}

	rig.Must(t, "topic", "trim", "history:0", "--before", "300", "--brokers", h.Brokers)
	rig.Until(t, func() error {
		if left, err := store.Keys("tier/"); err != nil || strings.Contains(fmt.Sprint(left), "/0/00000000000000000000-") {
			return fmt.Errorf("the first object is still listed: %v", err)
		}
		return nil
	})
}
