package pipetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// Each bound is accepted or refused by a rule. The accepted ones include those that the refusals suggest.
func TestBoundsByTheClockInSQL(t *testing.T) {
	const file = `
pipeline: p
zone: Europe/Berlin
sources: {e: {topic: e, schema: {ttl: int64, at: timestamp, ends: timestamp|null}}}
operators: {q: {sql: "SELECT count(*) FROM e WHERE %s"}}
sinks: {out: {from: q, topic: out}}`
	for where, want := range map[string]string{
		"at + ttl * INTERVAL '1 day' > now()":                   "<nil>",
		"coalesce(ends, '9999-01-01') > now()":                  "<nil>",
		"at BETWEEN now() - INTERVAL '1 day 2 hours' AND now()": "<nil>",
		"at >= date_trunc('month', now()) - INTERVAL '1 month'": "<nil>",
		"current_date - at::date < 7":                           "<nil>",
		"ends IS NULL OR ends > now()":                          "sql-unsupported",
		"extract(epoch FROM now() - at) < 60":                   "sql-unsupported",
		"at <= now()":                                           "sql-keep-rows",
	} {
		if _, err := dsl.Parse("p.yaml", fmt.Appendf(nil, file, where), dsl.Catalog{}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", where, err, want)
		}
	}
}
