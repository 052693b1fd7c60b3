package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const (
	readToken = "0123456789abcdef-reader"
	// stockTable needs more than one page.
	stockRows  = 1100
	stockTable = `pipeline: stock
sources:
  in: {topic: stock-in, schema: {city: string|null, n: int64}}
operators:
  items: {from: in, table: {key: [city, n]}}
sinks:
  out: {from: items, topic: stock-out}
`
)

func privateFile(t *testing.T, text string) string {
	t.Helper()
	path := file(t, "secret", text)
	if err := os.Chmod(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// untilOutput repeats a command until its output holds text.
func untilOutput(t *testing.T, text string, args ...string) {
	t.Helper()
	testwait.For(t, func() error {
		if o := millrace(t, "", args...); !strings.Contains(o.stdout+o.stderr, text) {
			time.Sleep(10 * time.Millisecond) // each try builds all commands, connects and may log in
			return fmt.Errorf("%v does not say %q: %+v", args, text, o)
		}
		return nil
	})
}

func TestPipelineGetFromWorkersOverBrokers(t *testing.T) {
	t.Parallel()
	addr, password, tokens := testseed.FreeAddress(t), privateFile(t, "correct-horse"), privateFile(t, "\ufeff"+readToken+"\r\n")
	node := start(t, "server", "--data", t.TempDir(), "--listen", "sasl_plaintext://"+addr, "--first-user", "anna",
		"--first-user-password-file", password, "--admin-listen", "127.0.0.1:0")
	nodeConsole := visit(t, node).link
	login := []string{"--user", "anna", "--password-file", password}
	var input strings.Builder
	for n := range stockRows - 3 {
		row, _ := json.Marshal(map[string]any{"city": "Lima", "n": n})
		input.Write(append(row, '\n'))
	}
	input.WriteString(`{"city":null,"n":1}` + "\n" + `{"city":"\u001b[2J","n":1}` + "\n" + `{"city":"..","n":-1}` + "\n")
	millrace(t, input.String(), append([]string{"produce", "stock-in", "-b", addr}, login...)...).want(t, exitOK)
	worker := func(name string) (*background, visitor) {
		b := start(t, append([]string{"run", file(t, "p.yaml", stockTable), "-b", addr, "--worker", name, "--parallelism", "2",
			"--admin-listen", "127.0.0.1:0", "--admin-token-file", tokens}, login...)...)
		return b, visit(t, b)
	}
	active, at := worker("first")
	get := func(at visitor, args ...string) []string {
		return slices.Concat([]string{"pipeline", "get", "--console", at.link, "--token-file", tokens, "stock"}, args)
	}
	untilOutput(t, "1 row at epoch", get(at, "items", "--", "..", "-1")...)

	millrace(t, "", get(at)...).want(t, exitOK, "items  city (string")
	millrace(t, "", get(at, "items", "Lima", "7")...).want(t, exitOK, "city  n\nLima  7\n")
	millrace(t, "", get(at, "items", "NULL", "1", "--null", "NULL")...).want(t, exitOK, "null  1\n")
	millrace(t, "", get(at, "items", "\x1b[2J", "1")...).want(t, exitOK, `\x1b[2J  1`)
	millrace(t, "", get(at, "items", "--limit", "3")...).want(t, exitOK, "3 rows at epoch")
	millrace(t, "", get(at, "items", "Oslo", "7")...).want(t, exitFailed, "no rows for this key at epoch")
	millrace(t, "", get(at, "items", "Lima")...).want(t, exitUsage, "city")
	millrace(t, "", get(at, "item")...).want(t, exitUsage, "items")
	var all struct{ Rows []map[string]any }
	if o := millrace(t, "", get(at, "items", "-o", "json")...); json.Unmarshal([]byte(o.stdout), &all) != nil || len(all.Rows) != stockRows {
		t.Errorf("a scan returned %d rows: %.300s %s", len(all.Rows), o.stdout, o.stderr)
	}
	wantResponse(t, visitor{link: at.link, token: readToken}.open(t, "/v1/pipelines/stock/tables/items/../-1"), 200, `"city":".."`)

	millrace(t, "", "pipeline", "get", "stock", "--console", at.link).want(t, exitFailed, "needs a login")
	millrace(t, "", "pipeline", "status", "stock", "--console", at.link, "--token-file", tokens).want(t, exitFailed, "only reads tables")
	millrace(t, "", "pipeline", "status", "stock", "--console", at.link, "--token-file", at.linkFile).want(t, exitOK, "stock: running", "1 100")
	millrace(t, "", append([]string{"pipeline", "get", "stock", "--console", nodeConsole}, login...)...).
		want(t, exitFailed, `does not run in this process; ask the console of worker "first", which connects to the log from 127.0.0.1`)

	standby, next := worker("second")
	untilOutput(t, "Lima  7", get(next, "items", "Lima", "7")...) // from the first, with the same token
	millrace(t, "", "pipeline", "get", "stock", "items", "--console", next.link, "--token-file", next.linkFile).want(t, exitFailed, at.link, "no other login is passed on")
	status := append([]string{"pipeline", "status", "stock", "-b", addr}, login...)
	untilOutput(t, next.link+"  standby", status...)
	active.stop(t)
	untilOutput(t, "Lima  7", get(next, "items", "Lima", "7")...)
	untilOutput(t, next.link+"  shard 0", status...)
	if strings.Contains(active.stderr.String()+standby.stderr.String(), readToken) {
		t.Error("a worker has printed the token")
	}
}

func TestBadTokenFilesAndConsoleFlags(t *testing.T) {
	t.Parallel()
	good, short := privateFile(t, readToken), privateFile(t, "hunter2\n")
	run := []string{"run", file(t, "p.yaml", countToThree), "--listen", "none", "--admin-token-file"}
	own := testseed.FreeAddress(t)
	get := []string{"pipeline", "get", "p", "--console", own}
	for want, args := range map[string][]string{
		"line 1: a token must have 16":    slices.Concat(run, []string{short, "--admin-listen", "127.0.0.1:0"}),
		"--admin-listen none turns off":   slices.Concat(run, []string{good}),
		"tables are served only over TLS": slices.Concat(run, []string{good, "--admin-listen", "0.0.0.0:0", "--admin-insecure"}),
		"is also in --admin-token-file":   slices.Concat(run, []string{good, "--admin-listen", "127.0.0.1:0", "--admin-login-file", good}),
		"--admin-advertise must be":       slices.Concat(run, []string{good, "--admin-listen", "127.0.0.1:0", "--admin-advertise", "https://anna:hunter2@" + own}),
		"--token-file: " + short:          slices.Concat(get, []string{"--token-file", short}),
		"either --user or --token-file":   slices.Concat(get, []string{"--token-file", good, "--user", "anna"}),
		"without a user or password":      slices.Concat(get, []string{"--console", "http://anna:hunter2@" + own}),
		"served only over TLS; use https": slices.Concat(get, []string{"--console", "http://0.0.0.0:0/#token=hunter2"}),
	} {
		o := millrace(t, "", args...)
		if o.want(t, exitUsage, want); strings.Contains(o.stderr, "hunter2") {
			t.Errorf("a secret is printed: %s", o.stderr)
		}
	}
}
