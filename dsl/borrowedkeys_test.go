package dsl_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// Keys from SQL and Flink were answered only with a list of all valid keys.
func TestBorrowedKeysGetAFormThatWorks(t *testing.T) {
	const count = "aggregate: {compute: {rows: count()}, _}"
	for _, c := range []struct{ operator, wrong, right string }{
		{count, "group_by: text", "by: [COLUMN, ...]"},
		{"_", "group_by: text", "aggregate: {by: [COLUMN, ...], compute: {n: count()}}"},
		{"_", "aggregate: {compute: {n: count()}, having: n > 1}", "filter: n > 10"},
		{count, "window: {sliding: 5m}", "window: {hopping: {size: 10m, slide: 1m}}"},
		{count, "sliding: 5m", "window: {last: 10m}"},
		{"_", "limit: 10", "top: {rows: 10, order: [n desc]}"},
		{count, "window: {interval: 1m}", "window: {tumbling: 1m}"},
		{"dedup: {by: n, _}", "interval: 1m", "within: 10m"},
	} {
		parse := func(part string) error {
			_, err := parseOperator("from: clicks, " + strings.Replace(c.operator, "_", part, 1))
			return err
		}
		if err := parse(c.wrong); err == nil || !strings.Contains(err.Error(), c.right) {
			t.Errorf("%s: got %v, want %s", c.wrong, err, c.right)
		}
		if err := parse(strings.Replace(c.right, "COLUMN, ...", "text", 1)); err != nil {
			t.Errorf("%s: %v", c.right, err)
		}
	}
	_, err := dsl.Parse("t.yaml", []byte("pipeline: p\nsources: {in: {kafka: clicks}}"), catalog)
	if err == nil || !strings.Contains(err.Error(), "topic: NAME") {
		t.Errorf("kafka: %v", err)
	}
}
