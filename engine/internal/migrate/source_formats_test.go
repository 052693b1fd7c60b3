package migrate

import (
	"fmt"
	"hash/fnv"
	"testing"

	_ "github.com/millrace/millrace/connectors/postgres"
	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	_ "github.com/millrace/millrace/operators/builtin"
)

// A stream of a database must now state `changes: inserts`. State was built with and without that line.
func TestStatingInsertsKeepsTheFormat(t *testing.T) {
	for changes, same := range map[string]bool{"inserts": true, "all": false} {
		g, err := dsl.Parse("p.yaml", []byte(`pipeline: p
sources: {s: {postgres: {url: "postgres://localhost/db", table: t, changes: `+changes+`}, schema: {n: int64}}}
operators: {total: {from: s, aggregate: {compute: {n: count()}}}}
sinks: {o: {from: total, topic: out}}`), dsl.Catalog{})
		if err != nil {
			t.Fatal(err)
		}
		for _, options := range []string{"", `"changes":("inserts")`} {
			h := fnv.New64a()
			fmt.Fprintf(h, "%q in %q\n%s", "", g.Nodes[0].FormatZone(), options)
			formats := map[string]string{"total s": fmt.Sprintf("%016x", h.Sum64())}
			p := &Pipeline{Plan: plan.New(g), Record: &committed.Record{Fingerprints: &committed.Fingerprints{Formats: formats}}}
			p.names = committed.StableNames{dsl.Source.String(): {"s": {As: "s"}}, dsl.Operator.String(): {"total": {As: "total"}}}
			if err := raiseSourceFormats(t.Context(), p); err != nil {
				t.Fatal(err)
			}
			if (formats["total s"] == committed.FormatHash(g.Nodes[0])) != same {
				t.Errorf("changes: %s, recorded with %q: want the same format: %t", changes, options, same)
			}
		}
	}
}
