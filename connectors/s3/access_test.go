package s3

import (
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

func checkSink(t *testing.T, keys string) error {
	t.Helper()
	plan, err := sinktest.Plan(sinkSpec, numberRows, keys)
	if err != nil {
		t.Fatal(err)
	}
	return plan.Check(t.Context(), connectors.Env{})
}

func TestOnlyARoleAsksForMetadata(t *testing.T) {
	var asked atomic.Int32
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1); strings.HasSuffix(r.URL.Path, "/worker") {
			fmt.Fprint(w, `{"Code":"Success","AccessKeyId":"ofrole","SecretAccessKey":"s","Token":"t","Expiration":"2999-01-01T00:00:00Z"}`)
		} else {
			fmt.Fprint(w, "worker")
		}
	}))
	defer metadata.Close()
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", metadata.URL)
	m := newMock(t)
	var signature atomic.Value
	m.on(func(_ http.ResponseWriter, r *http.Request) bool {
		signature.Store(r.Header.Get("Authorization"))
		return false
	})
	check := func(options string) error {
		return checkSink(t, fmt.Sprintf(`s3: {url: "s3://lake", endpoint: %q, %s}`, m.URL, options))
	}
	expectKey := func(options, want string) {
		t.Helper()
		if err := check(options); err != nil || !strings.Contains(signature.Load().(string), want) || want == "" && signature.Load() != "" {
			t.Errorf("%s: %v, signed as %q; want %q", options, err, signature.Load(), want)
		}
	}
	expectStop(t, check("credentials: role"), "AWS_EC2_METADATA_DISABLED")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "")
	expectStop(t, check(""), "found no usable keys")

	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte("[default]\naws_access_key_id = infile\naws_secret_access_key = s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	expectKey("", "=infile/")
	t.Setenv("AWS_ACCESS_KEY_ID", "inenv")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "s")
	expectKey("region: eu-north-1", "/eu-north-1/")
	expectKey("", "=inenv/")
	expectKey("access_key: given, secret_key: secret", "=given/")
	expectKey("credentials: none", "")
	if asked.Load() > 0 {
		t.Error("the metadata was asked without credentials: role")
	}
	expectKey("credentials: role", "=ofrole/")
}

func TestRefusalWithoutCredentials(t *testing.T) {
	t.Parallel()
	m := newMock(t)
	m.on(func(w http.ResponseWriter, _ *http.Request) bool {
		return refuse(w, http.StatusForbidden, "AccessDenied")
	})
	verb := fmt.Sprintf(`s3: {url: "s3://lake/", endpoint: %q, credentials: none}`, m.URL)
	_, err := sinktest.Deliver(t, sinktest.Open(t, sinkSpec, connectors.Env{}, numberRows, verb), sinktest.Delivery(sinktest.Rows(t, "n: int64", `{"n":1}`)))
	expectStop(t, err, "remove credentials: none, and give keys")
}

func TestAnswersAreOutagesOrNameTheirRemedy(t *testing.T) {
	for answer, want := range map[string]string{
		"404 NoSuchBucket":                 "aws s3 mb s3://lake",
		"403 AccessDenied":                 "allow these credentials s3:PutObject on the bucket lake",
		"403 SignatureDoesNotMatch":        "correct the access key",
		"400 AuthorizationHeaderMalformed": "set region: eu-west-1",
		"503 SlowDown":                     "",
		"400 ExpiredToken":                 "",
		"0 closed":                         "",
	} {
		t.Run(answer, func(t *testing.T) {
			t.Parallel()
			m := newMock(t)
			var status int
			var code string
			_, _ = fmt.Sscan(answer, &status, &code)
			m.on(func(w http.ResponseWriter, _ *http.Request) bool {
				if status == 0 {
					panic(http.ErrAbortHandler)
				}
				return refuse(w, status, code)
			})
			_, err := sinktest.Deliver(t, sinktest.Open(t, sinkSpec, connectors.Env{}, numberRows, m.verb("", "")), sinktest.Delivery(sinktest.Rows(t, "n: int64", `{"n":1}`)))
			if want != "" {
				expectStop(t, err, want)
			} else if !errors.Is(err, connectors.ErrTransient) {
				t.Fatalf("%v is no outage", err)
			}
			if strings.Contains(err.Error(), "testkey") || strings.Contains(err.Error(), m.URL) {
				t.Errorf("%q has a secret", err)
			}
			if err := checkSink(t, m.verb("", "")); (err == nil) != (code == "AccessDenied") { // writing needs no right to list
				t.Errorf("the check returns %v", err)
			}
		})
	}
}

func TestTLS(t *testing.T) {
	m := newMock(t)
	secure := httptest.NewUnstartedServer(m.Config.Handler)
	secure.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	secure.StartTLS()
	defer secure.Close()
	m.URL = secure.URL
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	expectStop(t, checkSink(t, m.verb("", "")), "tls.ca")
	s := sinktest.Open(t, sinkSpec, connectors.Env{}, numberRows, m.verb("", fmt.Sprintf("tls: {ca: %q}", ca)))
	if _, err := sinktest.Deliver(t, s, sinktest.Delivery(sinktest.Rows(t, "n: int64", `{"n":1}`))); err != nil || len(m.contents()) != 1 {
		t.Errorf("%v, with %d objects", err, len(m.contents()))
	}
}

func TestWrongOptions(t *testing.T) {
	for options, want := range map[string]string{
		`url: "http://host/bucket"`:                                                     "url must be s3://BUCKET/PATH",
		`url: "s3://key:hunter2@lake/x"`:                                                "keys in access_key",
		`url: "s3://lake/a/../b"`:                                                       "must name a folder",
		`url: "s3://lake/*.parquet"`:                                                    "must name a folder",
		`url: "s3://lake", endpoint: "http://u:hunter2@host"`:                           "endpoint must be",
		`url: "s3://lake", secret_key: hunter2`:                                         "needs both",
		`url: "s3://lake", credentials: role, access_key: hunter2, secret_key: hunter2`: "takes no access_key",
	} {
		if _, err := sinktest.Plan(sinkSpec, numberRows, "s3: {"+options+"}"); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q", options, err, want)
		}
	}
}
