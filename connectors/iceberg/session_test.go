package iceberg

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
)

// withCatalog returns a rig whose block `catalog` has further keys.
func withCatalog(t *testing.T, s *icebergtest.Server, keys, table string) *rig {
	return rigOn(t, s, "n: int64", "", fmt.Sprintf("catalog: {url: %q, %s}, endpoint: %[1]q, access_key: testkey, secret_key: testsecret, create: true, table: %[3]q", s.URL, keys, table))
}

func isCatalog(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/v1/") }

func TestNamesAndPrefixes(t *testing.T) {
	s := newServer(t)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.URL.RequestURI() == "/v1/config?warehouse=s3%3A%2F%2Fa%20b" {
			fmt.Fprint(w, "{}")
		} else {
			server.ServeHTTP(w, r)
		}
	})
	const name = "a/b.c d+é.t?%"
	wantText(t, withCatalog(t, s, "warehouse: s3://a b", name).check(), "answered 404", "catalog.prefix")
	withCatalog(t, s, "warehouse: s3://a b, prefix: main", name).send(n(1))
	wantSet(t, "rows", s.Rows(name), []string{n(1)})

	s.Intercept(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { fmt.Fprint(w, "<html>") })
	wantText(t, withCatalog(t, s, "", name).check(), "not that of an Iceberg REST catalog")
}

func TestOnlyAMissingNamespaceNeedsTheRightToCreateIt(t *testing.T) {
	r := newRig(t, "n: int64", "", "")
	isNamespace := func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/namespaces") }
	d := r.next(n(1))
	r.once(isNamespace, answer(http.StatusForbidden, false))
	_, err := r.try(d)
	wantText(t, err, "create the namespace web", "grant them that right")
	r.once(isNamespace, answer(http.StatusForbidden, true))
	r.deliver(d)
}

func TestTokens(t *testing.T) {
	s := newServer(t)
	var valid, issued atomic.Int32
	s.Intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		switch login, token := r.URL.Path == "/v1/oauth/tokens", fmt.Sprint("token", valid.Load()); {
		case login && r.FormValue("client_secret") == "right" && r.FormValue("scope") == "catalog":
			issued.Add(1)
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"access_token":%q,"expires_in":3600}`, token)
		case isCatalog(r) && r.Header.Get("Authorization") != "Bearer "+token:
			icebergtest.Refuse(w, http.StatusUnauthorized, "bad "+r.Header.Get("Authorization")+r.FormValue("client_secret"))
		default:
			server.ServeHTTP(w, r)
		}
	})
	withCatalog(t, s, "token: token0", tableName).send(n(1))
	r := withCatalog(t, s, "oauth: {client_id: me, client_secret: right}", tableName)
	r.send(n(2))
	valid.Add(1)
	r.send(n(3))
	if must(r.verify()); issued.Load() != 2 {
		t.Errorf("%d tokens were issued", issued.Load())
	}
	for _, keys := range []string{"", "token: hunter2", "oauth: {client_id: me, client_secret: hunter2}"} {
		err := withCatalog(t, s, keys, tableName).check()
		if wantText(t, err, "401", "catalog.oauth"); errors.Is(err, connectors.ErrTransient) || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("with %s: %v", keys, err)
		}
	}
}

var signature = regexp.MustCompile(`Credential=testkey/(\d+/eu-west-1/glue/aws4_request), ?SignedHeaders=(.*), ?Signature=(.*)`)

// isSigned verifies a request as Amazon's services other than S3 do.
func isSigned(r *http.Request) bool {
	parts := signature.FindStringSubmatch(r.Header.Get("Authorization"))
	if parts == nil {
		return false
	}
	r.Header.Set("Host", r.Host)
	lines := []string{r.Method, strings.ReplaceAll(r.URL.EscapedPath(), "%", "%25"), r.URL.RawQuery}
	for name := range strings.SplitSeq(parts[2], ";") {
		lines = append(lines, name+":"+r.Header.Get(name))
	}
	request := sha256.Sum256([]byte(strings.Join(append(lines, "", parts[2], r.Header.Get("X-Amz-Content-Sha256")), "\n")))
	key := []byte("AWS4testsecret")
	for _, step := range append(strings.Split(parts[1], "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", r.Header.Get("X-Amz-Date"), parts[1], request)) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(step))
		key = mac.Sum(nil)
	}
	return fmt.Sprintf("%x", key) == parts[3]
}

func TestSigV4(t *testing.T) {
	s := newServer(t)
	s.Intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if isCatalog(r) && !isSigned(r) {
			w.WriteHeader(http.StatusForbidden)
		} else {
			server.ServeHTTP(w, r)
		}
	})
	withCatalog(t, s, "warehouse: 'arn:a/b', sigv4: {service: glue, region: eu-west-1}", "a.b.t").send(n(1))
	wantText(t, withCatalog(t, s, "sigv4: glue", tableName).check(), "has no region")
}

func TestVendedKeys(t *testing.T) {
	s := newServer(t)
	t.Setenv("AWS_ENDPOINT_URL", newServer(t).URL) // the catalog's comes first
	r := rigOn(t, s, "n: int64", "", "credentials: catalog, create: true, table: web.t, catalog: "+s.URL)
	d := r.next(n(1))
	_, err := r.try(d)
	wantText(t, err, "the catalog vends no keys for web.t")

	var used atomic.Int32 // each key serves one request, and says that it has expired
	s.Intercept(func(w http.ResponseWriter, req *http.Request, server http.Handler) {
		switch {
		case isCatalog(req) && req.Header.Get("X-Iceberg-Access-Delegation") == "vended-credentials":
			answer := httptest.NewRecorder()
			server.ServeHTTP(answer, req)
			fmt.Fprintf(w, `{"config": {"s3.endpoint": %q, "s3.secret-access-key": "secret", "s3.session-token-expires-at-ms": "1"}, "storage-credentials": [
				{"prefix": "s3://lake/", "config": {"s3.access-key-id": "key%d", "s3.session-token": "token"}},
				{"prefix": "s3", "config": {"s3.access-key-id": "wide"}}, {"prefix": "s3://lake/other/", "config": {}}], %s`, s.URL, used.Load()+1, answer.Body.Bytes()[1:])
		case strings.Contains(req.Header.Get("Authorization"), fmt.Sprintf("=key%d/", used.Add(1))) && req.Header.Get("X-Amz-Security-Token") == "token":
			server.ServeHTTP(w, req)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	})
	r.deliver(d)
	r.send(n(2))
	r.wantRows(n(1), n(2))
}

func TestEncryptionOfTheSinkOrTheCatalog(t *testing.T) {
	for option, want := range map[string]string{"": "theirs", "kms_key: ours, ": "ours"} {
		s := newServer(t)
		s.Intercept(func(w http.ResponseWriter, req *http.Request, server http.Handler) {
			if !isCatalog(req) {
				if key := req.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"); req.Method == http.MethodPut && key != want {
					t.Errorf("%s has the key %q, want %q", req.URL, key, want)
				}
				server.ServeHTTP(w, req)
				return
			}
			answer := httptest.NewRecorder()
			server.ServeHTTP(answer, req)
			w.WriteHeader(answer.Code)
			config := fmt.Sprintf(`"config": {"s3.endpoint": %q, "s3.access-key-id": "key", "s3.secret-access-key": "secret", "s3.sse.type": "kms", "s3.sse.key": "theirs"}`, s.URL)
			fmt.Fprint(w, strings.Replace(answer.Body.String(), `"metadata":`, config+`, "metadata":`, 1))
		})
		r := rigOn(t, s, "n: int64", "", option+"credentials: catalog, create: true, table: web.t, catalog: "+s.URL)
		r.send(n(1))
		r.wantRows(n(1))
	}
}

// A catalog named a store without TLS, and the sink sent it the rows, although nothing in the file said so.
func TestACatalogCannotChooseClearText(t *testing.T) {
	for endpoint, refused := range map[string]bool{"http://store.test:9000": true, "https://store.test": false, "http://127.0.0.1:9000": false, "": false} {
		if err := checkVendedEndpoint(endpoint); (err != nil) != refused {
			t.Errorf("%q: got %v", endpoint, err)
		}
	}
}
