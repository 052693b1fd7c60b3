package s3

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/millrace/millrace/connectors/codec/parquet"
)

// TestMain keeps the developer's own account out of the tests.
func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	debug.SetGCPercent(400) // the heap is small, and most of it is soon garbage
	m.Run()
}

// mock is a store with the bucket "lake". It lists backwards, in pages of three.
type mock struct {
	*httptest.Server

	mu       sync.Mutex
	objects  map[string][]byte
	requests []string
	// intercept, if set, comes first. It may call serve.
	intercept func(w http.ResponseWriter, r *http.Request) (answered bool)
}

func newMock(t *testing.T) *mock {
	m := &mock{objects: map[string][]byte{}}
	m.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		intercept := m.intercept
		m.requests = append(m.requests, r.Method+" "+r.URL.RequestURI()+" "+r.Header.Get("Range"))
		m.mu.Unlock()
		if intercept == nil || !intercept(w, r) {
			m.serve(w, r)
		}
	}))
	t.Cleanup(m.Close)
	return m
}

// verb returns the YAML of a verb with further options.
func (m *mock) verb(key, options string) string {
	return fmt.Sprintf(`s3: {url: "s3://lake/%s", endpoint: %q, access_key: testkey, secret_key: testsecret, %s}`, key, m.URL, options)
}

func (m *mock) on(intercept func(http.ResponseWriter, *http.Request) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.intercept = intercept
}

// put stores an object, or removes it if the content is nil.
func (m *mock) put(key string, content []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.objects[key] = content; content == nil {
		delete(m.objects, key)
	}
}

func (m *mock) contents() map[string][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.objects)
}

// seen returns and forgets the requests that begin with a prefix.
func (m *mock) seen(prefix string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.requests
	m.requests = nil
	return slices.DeleteFunc(all, func(r string) bool { return !strings.HasPrefix(r, prefix) })
}

func refuse(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>for testkey</Message><Region>eu-west-1</Region></Error>", code)
	return true
}

func etag(content []byte) string { return fmt.Sprintf(`"%x"`, md5.Sum(content)) }

func (m *mock) serve(w http.ResponseWriter, r *http.Request) {
	key, ok := strings.CutPrefix(r.URL.Path, "/lake/")
	switch content := m.contents()[key]; {
	case !ok:
		refuse(w, 404, "NoSuchBucket")
	case r.Method == http.MethodPut:
		m.store(w, r, key)
	case key == "":
		m.list(w, r.URL.Query())
	case content == nil:
		refuse(w, 404, "NoSuchKey")
	default:
		w.Header().Set("ETag", etag(content))
		http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader(content))
	}
}

func (m *mock) store(w http.ResponseWriter, r *http.Request, key string) {
	content, err := io.ReadAll(r.Body)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch sum := md5.Sum(content); {
	case err != nil || r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]):
		refuse(w, 400, "BadDigest")
	case m.objects[key] != nil && r.Header.Get("If-None-Match") == "*":
		refuse(w, 412, "PreconditionFailed")
	default:
		m.objects[key] = content
	}
}

func (m *mock) list(w http.ResponseWriter, query url.Values) {
	objects, n, truncated := m.contents(), 0, ""
	fmt.Fprint(w, "<ListBucketResult><EncodingType>url</EncodingType>")
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(objects))) {
		if !strings.HasPrefix(key, query.Get("prefix")) || key >= cmp.Or(query.Get("continuation-token"), "\xff") {
			continue
		}
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><ETag>%s</ETag></Contents>", url.QueryEscape(key), len(objects[key]), etag(objects[key]))
		if n++; n == 3 {
			truncated = "<IsTruncated>true</IsTruncated><NextContinuationToken>" + key + "</NextContinuationToken>"
			break
		}
	}
	fmt.Fprint(w, truncated+"</ListBucketResult>")
}
