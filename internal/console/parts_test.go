package console_test

import (
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/consoletest"
)

// The graph had a box per_group.results, which the file does not have.
func TestGraphHasOneBoxForEachNodeOfTheFile(t *testing.T) {
	t.Parallel()
	s := consoletest.Start(t, consoletest.Options{})
	s.Run(`pipeline: parts
sources:
  numbers: {generate: {rows: 4, fields: [{name: n, kind: sequence}]}}
operators:
  per_group: {from: numbers, aggregate: {by: [n], compute: {share: count() % (count() - 1)}}}
sinks:
  out: {from: per_group, stdout: {}}
  failed: {from: per_group.errors, stdout: {}}
`)
	awaitState(s, "parts", engine.StatusEnded)
	want(t, s, "/parts/graph", 200, "!.results", `"id":"per_group~sink.out"`, `"id":"per_group.errors~sink.failed"`, `"name":"share"`)
	want(t, s, "/parts", 200, "!.results", `"id":"per_group","rows_in":4,"rows_out":0`, `"id":"per_group.errors~sink.failed","rows":4`)
	want(t, s, "/parts/results/per_group", 200)
}

func TestGraphHasOneBoxForAQuery(t *testing.T) {
	t.Parallel()
	s := consoletest.Start(t, consoletest.Options{})
	s.Run(`pipeline: parts
sources:
  numbers: {generate: {rows: 4, fields: [{name: n, kind: sequence}]}}
operators:
  kinds:
    sql: SELECT kind, count(*) FROM numbers JOIN (VALUES (0, 'even')) v(rest, kind) ON n % 2 = rest GROUP BY kind
sinks:
  out: {from: kinds, stdout: {}}
  failed: {from: kinds.errors, stdout: {}}
`)
	awaitState(s, "parts", engine.StatusEnded)
	want(t, s, "/parts/graph", 200, "!kinds__", "!count_", `"verb":"sql"`, `"key":["kind"]`, `"id":"numbers~kinds"`, `"id":"kinds.errors~sink.failed"`)
	want(t, s, "/parts", 200, "!kinds__", `"id":"kinds","rows_in":4`)
}
