package pipecmd

import (
	"fmt"
	"testing"

	_ "github.com/millrace/millrace/connectors/stdout"
	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	_ "github.com/millrace/millrace/operators/builtin"
)

// A join or dedup without results was said to wait for a window.
func TestExplainSilentOperator(t *testing.T) {
	const (
		topic, file   = "topic: in", "file: in.json"
		dedup, window = "dedup: {by: [k], within: 1h}", "aggregate: {window: {tumbling: 1h}, compute: {n: count()}}"
	)
	for _, c := range []struct {
		source, verb string
		late         int64
		want         string
	}{
		{topic, window, 0, "op has no result yet: a window is emitted when the watermark passes its end plus lateness"},
		{topic, window, 2, "op received 2 rows and emitted none: all were late"},
		{topic, dedup, 0, "op received 2 rows and emitted none; a row waits until the watermark has passed its event time plus lateness"},
		{file, dedup, 0, "op received 2 rows and emitted none"},
	} {
		g, err := dsl.Parse("p.yaml", fmt.Appendf(nil, `pipeline: p
sources: {in: {%s, format: json, schema: {k: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators: {op: {from: in, %s}}
sinks: {out: {from: op, stdout: {}}}`, c.source, c.verb), dsl.Catalog{})
		if err != nil {
			t.Fatal(err)
		}
		if got := explainSilentOperator(g, g.Nodes[1], engine.NodeStats{In: 2, Late: c.late}); got != c.want {
			t.Errorf("%s, %s: %s", c.source, c.verb, got)
		}
	}
}
