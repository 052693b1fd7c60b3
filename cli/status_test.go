package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const sharedCities = `pipeline: cities
options: {workers: 2, state_partitions: 4}
sources:
  in: {topic: visits, schema: {city: string}}
operators:
  visits: {from: in, aggregate: {by: [city], compute: {n: count()}}}
sinks:
  out: {from: visits, topic: counts}
`

func TestSeveralWorkersAreSeen(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	const loginToken, keys = "login-0123456789abcdef", 40
	addr, login := testseed.FreeAddress(t), privateFile(t, loginToken)
	node := visit(t, start(t, "server", "--data", t.TempDir(), "--listen", addr, "--admin-listen", "127.0.0.1:0"))
	millrace(t, "", "topic", "create", "visits", "--partitions", "2", "-b", addr).want(t, exitOK)
	status := []string{"pipeline", "status", "cities", "-b", addr}
	millrace(t, "", status...).want(t, exitFailed, `unknown pipeline "cities" at `+addr)
	var workers []*background
	var consoles []visitor
	for _, name := range []string{"a", "b", "c"} {
		w := start(t, "run", file(t, "p.yaml", sharedCities), "-b", addr, "--worker", name, "--parallelism", "1", "--admin-listen", "127.0.0.1:0", "--admin-login-file", login)
		workers, consoles = append(workers, w), append(consoles, visitor{link: visit(t, w).link, token: loginToken})
	}
	untilOutput(t, "in 2 shards", status...)
	var input strings.Builder
	for n := range keys {
		fmt.Fprintf(&input, "{\"city\":\"../%d\"}\n", n)
	}
	millrace(t, input.String(), "produce", "visits", "-b", addr).want(t, exitOK)

	counted := fmt.Sprintf("\"id\": \"sink.out\",\n      \"rows_in\": %d,", keys)
	untilOutput(t, counted, append(status, "-o", "json")...)
	untilOutput(t, counted, "pipeline", "status", "cities", "--console", node.link, "-o", "json")
	millrace(t, "", status...).want(t, exitOK, "cities: running", "2/4    1/2", "shard 1\n", "standby: ", consoles[2].link)
	for _, at := range consoles {
		flags := []string{"--console", at.link, "--token-file", login}
		untilOutput(t, counted, append([]string{"pipeline", "status", "cities", "-o", "json"}, flags...)...)
		untilOutput(t, fmt.Sprint(keys, " rows at epoch"), append([]string{"pipeline", "get", "cities", "visits"}, flags...)...)
		wantResponse(t, at.open(t, "/v1/pipelines/cities/tables/visits/../7"), 200, `"city":"../7"`)
		wantResponse(t, at.open(t, "/readyz"), 200, "ready")
		wantResponse(t, at.open(t, "/metrics"), 200, `millrace_pipeline_committed_rows_total{pipeline="cities",shard="0"}`)
	}

	for _, w := range workers {
		if w.stop(t); strings.Contains(w.stderr.String(), loginToken) {
			t.Error("a worker has printed the token")
		}
	}
	untilOutput(t, "cities: stopped", status...)
}

// A run that had committed nothing showed "0 in, 2 out".
func TestUncommittedRowsAreNotOut(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	path := file(t, "p.yaml", `pipeline: boom
sources: {in: {file: `+file(t, "in.csv", "v\n1\noops\n2\n")+`, format: csv, schema: {v: string}}}
operators: {parsed: {from: in, set: {n: int(v)}}}
sinks: {all: {from: in, topic: all}, out: {from: parsed, topic: out}}`)
	millrace(t, "", "run", path, "--data", data, "--listen", "none", "--admin-listen", "none").want(t, exitFailed)
	millrace(t, "", "pipeline", "status", "boom", "--data", data).want(t, exitOK, "rows: 0 in, 0 out")
}
