package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLintConnect(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write([]byte(`{"items": [{"code": "EUR"}]}`))
	}))
	defer api.Close()
	pipeline := func(rows string) string {
		return file(t, "rates.yaml", `
pipeline: rates
sources:
  rates: {http_poll: {url: "`+api.URL+`/?key=hunter2", rows: `+rows+`}, schema: {code: string}, table: code}
sinks:
  out: {from: rates, topic: rates, format: avro}
`)
	}
	millrace(t, "", "lint", pipeline("items"), "--connect").want(t, exitOK, "is valid", "its schemas were not checked")
	millrace(t, "", "lint", pipeline("wrong")).want(t, exitOK, "is valid")
	millrace(t, "", "lint", pipeline("wrong"), "--connect").want(t, exitUsage, "rates.yaml:4:", "source rates", "[setup]")
	millrace(t, "", "lint", pipeline("items"), "--brokers", "127.0.0.1:1").want(t, exitUsage, "need --connect")
	millrace(t, "", "cleanup", pipeline("items"), "--yes").want(t, exitOK, "has left nothing")
	api.Close()
	down := millrace(t, "", "lint", pipeline("items"), "--connect")
	if down.want(t, exitUsage, "[unreachable]"); strings.Contains(down.stdout+down.stderr, "hunter2") {
		t.Errorf("the URL is shown: %s", down.stderr)
	}
}

// TestCreateFromDeclaredColumns writes Avro to a topic and both containers to files, and has create read each.
func TestCreateFromDeclaredColumns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	addr, _ := server(t, t.TempDir())
	millrace(t, "", "run", "--brokers", addr, "--data", t.TempDir(), file(t, "write.yaml", `
pipeline: write
sources:
  rows:
    generate:
      rows: 50
      fields: [{name: status, kind: choice, values: [open, paid]}, {name: at, kind: time, start: "2026-03-01T00:00:00Z", step: 1s}]
sinks:
  topic: {from: rows, topic: orders, format: avro}
  parquet: {from: rows, directory: `+filepath.Join(dir, "parquet")+`, format: parquet}
  avro: {from: rows, directory: `+filepath.Join(dir, "avro")+`, format: avro}
`)).want(t, exitOK)
	for _, name := range []string{"orders", "orders-value"} {
		millrace(t, "", "create", name, "--brokers", addr, "--out", "-").want(t, exitOK, "read 50 rows as avro", "event time from at", "name: orders\n", "by: [status]")
	}
	for _, format := range []string{"parquet", "avro"} {
		out := filepath.Join(dir, format+".yaml")
		millrace(t, "", "create", filepath.Join(dir, format, "*."+format), "--out", out).want(t, exitOK, "read 50 rows as "+format, "event time from at")
		if _, err := os.Stat(out); err != nil {
			t.Fatal(err)
		}
		millrace(t, "", "run", out, "--listen=none").want(t, exitOK, "50 rows in", "0 errors")
	}
	millrace(t, "", "create", "ftp://ada:hunter2@example.com/x").want(t, exitUsage, "cannot look at ftp://", "postgres://", "s3://")
}
