//go:build linux

package queries

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// httpPrelude gives DuckDB conda-forge's build of httpfs, which it would otherwise download.
const httpPrelude = `import duckdb, sys
duckdb.set_default_connection(duckdb.connect(config={
    "extension_directory": sys.prefix + "/duckdb/extensions", "allow_unsigned_extensions": True, "autoinstall_known_extensions": False}))
duckdb.sql("LOAD httpfs; SET enable_progress_bar = false")
`

// httpFormats reads each format with each reader, at the URL and with the token in its arguments.
const httpFormats = `import pandas as pd
duckdb.sql(f"CREATE SECRET (TYPE http, BEARER_TOKEN '{sys.argv[2]}')")
for kind in "json", "csv", "parquet":
    url = f"{sys.argv[1]}/v1/query.{kind}?source=shop:hourly&order=revenue"
    for frame in (getattr(pd, "read_" + kind)(url, storage_options={"Authorization": "Bearer " + sys.argv[2]}),
                  duckdb.sql(f"FROM read_{kind}('{url}')").df()):
        print(*frame.city, *frame.revenue, *pd.to_datetime(frame.window_start, utc=True).dt.hour)
`

// httpGuide is docs/guide/results.md, and a terminal in which to follow it.
type httpGuide struct {
	text, dir string
	env       []string
}

// blocks returns the code blocks under a heading.
func (g *httpGuide) blocks(heading string) (blocks []string) {
	_, section, _ := strings.Cut(g.text, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

func (g *httpGuide) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = g.dir, append(os.Environ(), g.env...)
	return cmd
}

// prints returns an error unless a command succeeds, and its output contains want.
func (g *httpGuide) prints(t *testing.T, want string, args ...string) error {
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	if out, err := g.command(ctx, args...).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		return fmt.Errorf("%s: %v\n%s\nwant:\n%s", args[0], err, out, want)
	}
	return nil
}

// TestHTTPRecipes runs the guide's own text, with other ports.
func TestHTTPRecipes(t *testing.T) {
	t.Parallel()
	const token = "a-token-for-the-notebook"
	text, err := os.ReadFile("../../docs/guide/results.md")
	httpMust(t, err)
	g := &httpGuide{dir: t.TempDir()}
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, g.blocks("A web page")[0]) }))
	defer site.Close()
	console, brokers, prometheus := "127.0.0.1:"+rig.FreePort(t), "127.0.0.1:"+rig.FreePort(t), "127.0.0.1:"+rig.FreePort(t)
	g.text = strings.NewReplacer("127.0.0.1:9640", console, "5433", rig.FreePort(t), "http://localhost:8000", site.URL, "localhost:9090", prometheus).Replace(string(text))
	g.env = []string{"MILLRACE_BROKERS=" + brokers, "PATH=" + g.dir + ":" + os.Getenv("PATH")}
	httpMust(t, os.Symlink(rig.Program(t), filepath.Join(g.dir, "millrace")))
	httpMust(t, os.WriteFile(filepath.Join(g.dir, "tokens"), []byte(token), 0o600))

	setup, file := g.blocks("Reading results from other tools"), filepath.Join(g.dir, "shop.yaml")
	httpMust(t, os.WriteFile(file, []byte(setup[0]), 0o644))
	run := func(t *testing.T) *rig.Process {
		line := fmt.Sprintf("unset MILLRACE_BROKERS; exec %s --listen %s --admin-listen %s --admin-token-file tokens --query-timeout %v",
			strings.TrimSpace(setup[1]), brokers, console, testwait.Limit)
		return rig.Start(t, "the pipeline", func() *exec.Cmd { return g.command(t.Context(), "sh", "-c", line) })
	}
	shop := run(t)
	httpAwait(t, "http://"+console+"/v1/pipelines/shop/tables/totals", "rows")
	httpMust(t, g.prints(t, "", "sh", "-c", setup[2]))
	for _, sink := range []string{"hourly", "totals"} {
		httpAwait(t, "http://"+console+"/v1/query.csv?compute=all:sum(revenue)&source=shop:"+sink, "all\n49\n")
	}

	// Prometheus takes seconds to find its targets, so it starts first.
	server, config := install.Need(t, "prometheus"), rig.WriteFile(t, "prometheus.yml", "global: {scrape_interval: 2s}\n"+g.blocks("Prometheus")[0])
	rig.Start(t, "Prometheus", func() *exec.Cmd {
		return exec.Command(server, "--config.file="+config, "--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+prometheus)
	})

	t.Run("psql", func(t *testing.T) {
		install.Need(t, "psql")
		recipe := g.blocks("psql")
		httpMust(t, g.prints(t, recipe[1], "sh", "-c", recipe[0]))
	})
	t.Run("pandas", func(t *testing.T) {
		python := filepath.Join(install.Conda(t, "pandas", "sqlalchemy", "psycopg"), "bin", "python")
		recipe := g.blocks("pandas")
		httpMust(t, g.prints(t, recipe[1], python, "-c", recipe[0]))
	})
	t.Run("Parquet", func(t *testing.T) {
		// The proxy counts queries. Its header makes the console ask for a login.
		var queries atomic.Int32
		proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: console})
			r.SetXForwarded()
			if r.In.Method == http.MethodGet {
				queries.Add(1)
			}
		}})
		defer proxy.Close()
		python := filepath.Join(install.Conda(t, "duckdb-extension-httpfs=1.5", "python-duckdb", "pandas", "pyarrow"), "bin", "python")
		recipe := g.blocks("Parquet over HTTP")
		want := recipe[1] + strings.Repeat("Lima Oslo Lima 2 7 40 9 7 7\n", 6)
		httpMust(t, g.prints(t, want, python, "-c", httpPrelude+recipe[0]+httpFormats, proxy.URL, token))
		if n := queries.Load(); n != 6 {
			t.Errorf("6 reads made %d queries", n)
		}
	})
	t.Run("web page", func(t *testing.T) {
		httpMust(t, g.prints(t, ">"+strings.TrimSpace(g.blocks("A web page")[1])+"<", install.Need(t, "chromium"), "--headless", "--no-sandbox", "--disable-gpu",
			"--disable-background-networking", "--disable-component-update", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
			"--user-data-dir="+t.TempDir(), "--virtual-time-budget=3000", "--dump-dom", site.URL))
	})
	t.Run("Prometheus", func(t *testing.T) {
		install.Need(t, "promtool")
		recipe := g.blocks("Prometheus")
		want, _, _ := strings.Cut(recipe[2], "[")
		rig.Until(t, func() error { return g.prints(t, want, "sh", "-c", recipe[1]) })
	})
	t.Run("a copy in a database", func(t *testing.T) {
		install.Need(t, "psql")
		recipe := g.blocks("When to use a database instead")
		g.env = append(g.env, "PG_URL="+rig.StartPostgres(t, rig.PostgresVersions[0]).URL())
		httpMust(t, shop.Stop(syscall.SIGINT))
		httpMust(t, os.WriteFile(file, []byte(setup[0]+"  "+recipe[0]), 0o644))
		run(t)
		rig.Until(t, func() error { return g.prints(t, recipe[2], "sh", "-c", recipe[1]) })
	})
}

func httpMust(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// httpGet returns an error unless a response has a status, and its body contains want.
func httpGet(address string, status int, want string) error {
	resp, err := (&http.Client{Timeout: testwait.Limit}).Get(address)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != status || !strings.Contains(string(body), want)) {
		return fmt.Errorf("%s: got %d %.500s, want %d %s", address, resp.StatusCode, body, status, want)
	}
	return err
}

func httpAwait(t *testing.T, address, want string) {
	t.Helper()
	rig.Until(t, func() error { return httpGet(address, http.StatusOK, want) })
}
