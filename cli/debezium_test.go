package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const toastedPipeline = `
pipeline: shop
sources:
  articles:
    file: articles.jsonl
    format: debezium
    schema: {id: int64, tags: [string], status: string, at: timestamp}
    table: {key: id%s}
    event_time: at
  visits: {file: visits.jsonl, format: json, schema: {article: int64, seen: timestamp}%s}
operators:
  renamed: {from: articles, rename: {tags: labels}}
  joined: {from: {left: visits, right: %s}, join: {on: {left: article, right: id}}}
sinks:
  table: {from: articles, file: table.jsonl, format: json}
  pairs: {from: joined, file: pairs.jsonl, format: json}
  failed: {from: errors, file: failed.jsonl, format: json}
`

// An update of another column turned a large array into Debezium's placeholder, and failed for
// large text. Every reader of the table has to keep the value, also from an earlier run.
func TestUpdatesKeepUnchangedValues(t *testing.T) {
	change := func(before string, id int, tags, status string, minute int) string {
		return fmt.Sprintf(`{"before":%s,"after":{"id":%d,"tags":[%q],"status":%q,"at":"2026-01-01T00:0%d:00Z"},"op":"u"}`+"\n", before, id, tags, status, minute)
	}
	visit := func(article, minute int) string {
		return fmt.Sprintf(`{"article":%d,"seen":"2026-01-01T00:0%d:00Z"}`+"\n", article, minute)
	}
	const unchanged = "__debezium_unavailable_value"
	cases := []struct{ name, history, eventTime, table string }{
		{"latest rows", "", "", "articles"},
		{"renamed", ", history: true", ", event_time: {field: seen, out_of_order: 0s}", "renamed"},
		{"as of the visit", "", ", event_time: {field: seen, out_of_order: 0s}", "articles"},
		{"with history", ", history: true", ", event_time: {field: seen, out_of_order: 0s}", "articles"},
	}
	for _, c := range cases[:testseed.Size(2, len(cases))] {
		t.Run(c.name, func(t *testing.T) {
			articles := change("null", 1, "old", "draft", 0) + change("null", 1, "large", "draft", 1) + change("null", 1, unchanged, "ready", 2) + change("null", 5, "moves", "draft", 2)
			inFolder(t, map[string]string{"p.yaml": fmt.Sprintf(toastedPipeline, c.history, c.eventTime, c.table), "articles.jsonl": articles, "visits.jsonl": ""})
			run := func() {
				t.Helper()
				millrace(t, "", "run", "p.yaml", "--data", "data", "--listen", "none", "--sync", "os").want(t, 0)
			}
			run()
			for name, text := range map[string]string{
				"articles.jsonl": articles + change(`{"id":5}`, 6, "moves", "draft", 3) + change("null", 1, unchanged, "live", 3) + change("null", 2, unchanged, "new", 4) + change("null", 7, "last", "new", 8),
				"visits.jsonl":   visit(1, 7) + visit(5, 7) + visit(9, 9),
			} {
				if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			run()
			for _, want := range []struct {
				file, text string
				times      int
			}{
				{"table", `["large"],"status":"live"`, 1}, {"table", `"delete","id":5`, 1}, {"table", `"id":2`, 0},
				{"pairs", `["large"],"status":"live"`, 1}, {"pairs", "\n", 1},
				{"failed", "the table has no earlier row", 2}, // the table's and the join's
			} {
				if text, _ := os.ReadFile(want.file + ".jsonl"); strings.Count(string(text), want.text) != want.times {
					t.Errorf("%s should have %q %d times:\n%s", want.file, want.text, want.times, text)
				}
			}
		})
	}
}
