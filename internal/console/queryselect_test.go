package console_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
)

func askSQL(extension, sql string, parameters ...string) string {
	return ask(extension, "", append(parameters, "sql="+sql)...)
}

func TestSelect(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	f.topic("u", 1, 3)
	const joined = "SELECT n, '${TMPDIR}' AS s FROM t JOIN u USING (n) ORDER BY n DESC LIMIT 1"
	var answer struct {
		Rows, Counts  any
		Pipeline      string
		PipelineError string `json:"pipeline_error"`
	}
	f.Get(askSQL("", joined), &answer)
	f.equal("[map[n:2 s:${TMPDIR}]] map[read:8 rows:1 skipped:0] true", answer.Rows, answer.Counts, strings.Contains(answer.Pipeline, "JOIN u"))
	f.put("u", 0, nil, []byte(`{"n":4}`))
	f.Get(askSQL("", joined), &answer) // the last answer is recent, but its second source has changed
	f.equal("[map[n:4 s:${TMPDIR}]]", answer.Rows)
	f.Get(askSQL("", "SELECT now() FROM t"), &answer)
	f.equal("true true", answer.Pipeline == "", strings.Contains(answer.PipelineError, "now()"))

	f.equal("sql", f.refuses(askSQL("", "SELECT nn FROM t"), nil, 400, "sql:1:8").Parameter)
	f.equal("sql", f.refuses(askSQL("", "SELECT (n FROM t"), nil, 400, "^").Parameter)
	f.equal("by", f.refuses(askSQL("", "SELECT n FROM t", "by=n"), nil, 400, "GROUP BY").Parameter)
	f.equal("source", f.refuses(ask("", "t", "sql=SELECT 1"), nil, 400, "FROM").Parameter)
	f.refuses(askSQL("", "SELECT * FROM t, 'openapi.json'"), nil, 404, "the topic openapi.json") // a file in the working directory
	f.refuses(askSQL("", "SELECT (SELECT count(*) FROM './openapi.json')"), nil, 400, "neither a topic")
}

func TestSelectNeedsTheRightsToEverySource(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{Authorize: true})
	stop := f.Run(sums)
	app := f.as(f.With("Authorization", "Bearer "+consoletest.ReadToken))
	f.Until("the token reads the total", func() bool { return app.body(askSQL(".csv", "SELECT * FROM 'sums:total'")) == "n\n10\n" })
	stop()
	for _, other := range []string{"t", "total", "'sums:stream'", `"sums.pipeline-status"`} {
		app.refuses(askSQL("", "SELECT n FROM 'sums:total' WHERE EXISTS (SELECT 1 FROM "+other+")"), nil, 403, "only reads tables")
	}
	app.refuses(askSQL("", "SELECT n FROM 'sums:total'", "records=true"), nil, 403, "only reads tables")

	both := askSQL(".csv", "SELECT count(*) FROM 'sums:stream' a, 'sums:total' b")
	f.equal("count\n5", f.body(both)) // an answer that anna must not share
	anna := f.as(f.As("anna"))
	f.allowAnna(read, topic, "sums.pipeline-status")
	f.allowAnna(read, topic, "copy")
	f.allowAnna(describe, topic, "total")
	anna.refuses(both, nil, 403, "read the topic total")
	f.allowAnna(read, topic, "total")
	f.equal("count\n5", anna.body(both))
}
