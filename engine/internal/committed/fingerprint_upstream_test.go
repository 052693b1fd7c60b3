package committed

import (
	"fmt"
	"io"
	"testing"

	_ "github.com/millrace/millrace/connectors/postgres"
	"github.com/millrace/millrace/dsl"
)

// A stream of a database must now state `changes: inserts`. State was built with and without that line.
func TestStatingInsertsKeepsTheFormat(t *testing.T) {
	for changes, same := range map[string]bool{"inserts": true, "all": false} {
		g, err := dsl.Parse("p.yaml", []byte(`pipeline: p
sources: {s: {postgres: {url: "postgres://localhost/db", table: t, changes: `+changes+`}, schema: {n: int64}}}
sinks: {o: {from: s, topic: out}}`), dsl.Catalog{})
		if err != nil {
			t.Fatal(err)
		}
		for _, options := range []string{"", `"changes":("inserts")`} {
			recorded := digest(func(w io.Writer) { fmt.Fprintf(w, "%q in %q\n%s", "", g.Nodes[0].FormatZone(), options) })
			if isFormatOf(g.Nodes[0], recorded) != same {
				t.Errorf("changes: %s, recorded with %q: want the same format: %t", changes, options, same)
			}
		}
	}
}
