package cli

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The letters of a CSV file hold rows without their header, and a finished pipeline has no worker to ask.
func TestReplayErrorsOfAFinishedFilePipeline(t *testing.T) {
	t.Parallel()
	in, dir := file(t, "in.csv", "qty,shop\n1,oslo\n2 kg,lima\nmany,rome\n"), t.TempDir()
	out, data := filepath.Join(dir, "out.csv"), filepath.Join(dir, "data")
	version := func(qty, number string) string {
		return file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {s: {file: %q, format: csv, schema: {shop: string, qty: %s}, record: {line: line}}}
operators: {n: {from: s, map: {shop: shop, line: line, n: '%s'}}}
sinks: {o: {from: n, file: %q, format: csv}, dead: {from: errors, topic: dead}}
`, in, qty, number, out))
	}
	broken, fixed := version("int64", "qty"), version("string", `int(replace(qty, " kg", ""))`)
	command := func(args ...string) outcome {
		return millrace(t, "", append([]string{"pipeline", "replay-errors", fixed, "--data", data}, args...)...)
	}
	millrace(t, "", "run", broken, "--data", data, "--listen", "none").want(t, 0)
	command("--dry-run").want(t, 0, "2 records will be reprocessed in p", "sink o")
	command().want(t, 2, "nothing was changed")
	command("--since", "soon").want(t, 2, "use a time like")
	command("--yes").want(t, 0, "2 records will be reprocessed at the next run")
	for range 2 {
		millrace(t, "", "run", fixed, "--data", data, "--listen", "none").want(t, 0)
	}
	if got, _ := os.ReadFile(out); strings.ReplaceAll(string(got), "\r", "") != "shop,line,n\noslo,2,1\nlima,3,2\n" {
		t.Errorf("the output is\n%s", got)
	}
	command("--dry-run").want(t, 0, "1 record will be reprocessed", "this very version", "Earlier commands: 1 replayed, 0 late, 1 failed again")
}

// A row that was posted is in the source's intake, with the header of its request's text.
func TestReplayErrorsOfARunningHTTPSource(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	listen := ownAddress(t)
	version := func(number string) string {
		return file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {s: {http_server: %q, format: csv, schema: {shop: string, qty: string}}}
operators: {n: {from: s, map: {shop: shop, n: '%s'}}}
sinks: {o: {from: n, topic: out}, dead: {from: errors, topic: dead}}
`, listen, number))
	}
	postAndRead := func(row, topic, want string) {
		t.Helper()
		testwait.Until(t, "the source to accept a row", func() bool {
			resp, err := http.Post("http://"+listen, "text/csv", strings.NewReader("qty,shop\n"+row+"\n"))
			return err == nil && resp.Body.Close() == nil && resp.StatusCode < 300
		})
		untilOutput(t, want, "consume", topic, "-b", addr)
	}
	broken, fixed := version("int(qty)"), version(`int(replace(qty, " kg", ""))`)
	worker := start(t, "run", broken, "-b", addr, "--data", t.TempDir(), "--listen", "none")
	postAndRead("2 kg,lima", "dead", "2 kg")
	millrace(t, "", "pipeline", "replay-errors", fixed, "-b", addr, "--yes").want(t, 1, "deploy the file first")
	worker.stop(t)
	start(t, "run", fixed, "-b", addr, "--data", t.TempDir(), "--listen", "none")
	postAndRead("1,oslo", "out", "oslo")
	millrace(t, "", "pipeline", "replay-errors", fixed, "-b", addr, "--yes").want(t, 0, "Records: 1 replayed, 0 late")
	untilOutput(t, `{"shop":"lima","n":2}`, "consume", "out", "-b", addr)
	millrace(t, "", "pipeline", "replay-errors", fixed, "-b", addr, "-o", "json").want(t, 0, `"records": 0`, `"outcomes": null`)
}
