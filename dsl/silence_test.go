package dsl_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// checkRefusal parses a file, and expects an error with all of some phrases, or none if there are no phrases.
func checkRefusal(t *testing.T, file string, phrases []string) {
	t.Helper()
	_, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{})
	if err != nil && phrases == nil {
		t.Errorf("%v\n%s", err, file)
	}
	for _, phrase := range phrases {
		if err == nil || !strings.Contains(err.Error(), phrase) {
			t.Errorf("got %v, want an error with %q\n%s", err, phrase, file)
		}
	}
}

func TestReportsOfSilenceNeedOnSilence(t *testing.T) {
	const (
		file = `pipeline: p
sources:
  s: {schema: {k: int64, at: timestamp}, %s}
  names: {topic: names, schema: {k: int64, since: timestamp}, table: k, event_time: {field: since, idle: 1s}}
operators:
  named: {from: {left: s, right: names}, join: {on: k}}
  x: {from: named, %s}
sinks:
  out: {from: x, topic: out}
`
		bound   = "event_time: {field: at, out_of_order: 0s"
		fill    = "aggregate: {window: {tumbling: 1m}, fill: {for: 1m}, compute: {n: count()}}"
		absence = "match: {by: k, within: 1m, steps: {a: k > 0, b: {absent: k > 1}}}"
	)
	refusal := []string{"x reports that rows are missing, but s ", "`on_silence: advance`", "`on_silence: wait`"}
	for _, c := range []struct {
		source, operator string
		want             []string
	}{
		{"topic: s, " + bound + "}", fill, refusal},
		{"topic: s, " + bound + ", idle: 1s}", absence, refusal},
		{"file: {path: s.jsonl, follow: true}, " + bound + "}", fill, refusal},
		{"topic: s, " + bound + ", on_silence: advance}", fill, nil},
		{"topic: s, " + bound + ", on_silence: wait}", absence, nil},
		{"topic: s, " + bound + ", idle: never}", fill, nil},
		{"topic: s, event_time: {arrival: true}", fill, nil},
		{"file: s.jsonl, " + bound + "}", fill, nil},
		{"topic: s, " + bound + "}", "match: {by: k, within: 1m, steps: {a: k > 0, b: {absent: k > 1}, c: k > 2}}", nil},
	} {
		checkRefusal(t, fmt.Sprintf(file, c.source, c.operator), c.want)
	}
}

// The producer of a joined table stalled for some seconds, and the join dropped all rows of that time without a word.
func TestAJoinByTimeNeedsToKnowHowLongToWait(t *testing.T) {
	const (
		file = `pipeline: p
sources:
  buys: {topic: buys, schema: {k: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  users: {schema: {k: int64, since: timestamp}, %s}
operators:
  x: {%s}
sinks:
  out: {from: x, topic: out}
`
		topic = "topic: users, table: k"
		join  = "from: {left: buys, right: users}, join: {on: k}"
		query = "sql: 'SELECT b.k, u.since FROM buys b JOIN users FOR SYSTEM_TIME AS OF b.at AS u ON u.k = b.k'"
	)
	for _, c := range []struct {
		table, operator string
		want            []string
	}{
		{topic, join, []string{"x joins each row with users", "`event_time: {idle: 1s}`", "`regular: true`"}},
		{topic + ", event_time: since", join, []string{"add `idle: 1s` to the event_time of users"}},
		{topic + ", event_time: {field: since, on_silence: advance}", join, []string{"`idle: 1s`"}},
		{topic, query, []string{": x joins each row with users", "remove FOR SYSTEM_TIME AS OF and set `keep_rows: true`"}},
		{topic + ", event_time: {idle: 1s}", join, nil},
		{topic + ", event_time: {on_silence: wait}", query, nil},
		{topic + ", event_time: {field: since, idle: 1s}", join, nil},
		{topic + ", event_time: {arrival: true}", join, nil},
		{topic, "from: {left: buys, right: users}, join: {on: k, regular: true}", nil},
		{topic, "sql: {query: 'SELECT b.k, u.since FROM buys b JOIN users u ON u.k = b.k', keep_rows: true}", nil},
		{"file: users.jsonl, table: k", join, nil},
		{topic + ", event_time: {idle: 1s, out_of_order: 1s}", join, []string{"event_time needs field"}},
		{"topic: users, event_time: {idle: 1s}", join, []string{"event_time needs field"}},
	} {
		checkRefusal(t, fmt.Sprintf(file, c.table, c.operator), c.want)
	}
}
