//go:build unix

package iceberg

import (
	"encoding/json"
	"fmt"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/iceberg"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func (l lake) copySink(template, options string) string {
	return fmt.Sprintf("iceberg: {catalog: %s, endpoint: %q, tables: %q, %s}", l.catalog, l.store.Endpoint(), template, options)
}

// copiesManyTables has Java validate every commit, and PyIceberg read the results.
func copiesManyTables(l lake) {
	spec, _ := connectors.Default.Sink("iceberg")
	sinktest.Copies(l.T, sinktest.CopyTarget{Spec: spec, Sink: l.copySink, Renames: true,
		Read: func(namespace string) (tables map[string][]string) {
			if err := json.Unmarshal([]byte(l.must("tables", namespace)), &tables); err != nil {
				l.Fatal(err)
			}
			return tables
		},
		Remove: func(namespace, table string) { l.py(namespace+"."+table, "table.catalog.drop_table(table.name())") },
	})
}

func copiesADatabase(l lake) {
	db := rig.StartPostgres(l, rig.PostgresVersions[0])
	db.Must(`CREATE TABLE orders (id int PRIMARY KEY, n int, note text, total numeric(36,12), at timestamp, tags text[]);
		INSERT INTO orders VALUES (1, 5, 'old', 123456789012345678901234.000000000001, '2024-03-31 02:30', '{a,NULL}')`)
	rig.StartNode(l).Run(l, fmt.Sprintf("pipeline: reports\nsources:\n  shop: {postgres: {url: %q, tables: '*'}}\nsinks:\n  copy: {from: shop, %s}\n",
		db.URL(), l.copySink("copies.{table}", "roll: 100ms")))
	const same = "123456789012345678901234.000000000001, timestamp '2024-03-31 02:30', ['a', null]"
	for _, step := range []struct{ migration, table, row string }{
		{"", "orders", "1, 5, 'old', " + same},
		{`ALTER TABLE orders DROP note, ADD added int; ALTER TABLE orders RENAME n TO "a count"`, "orders", "1, 5, " + same + ", null, 'old'"},
		{`ALTER TABLE orders ALTER "a count" TYPE text USING 'five', ADD paid int DEFAULT 7; ALTER TABLE orders RENAME TO sales`, "sales", "1, 'five', " + same + ", null, 7, 'old'"},
	} {
		db.Must(step.migration)
		testwait.For(l, func() error { return l.compare("pyiceberg", "copies."+step.table, "select "+step.row) })
		l.expect("copies."+step.table, "select "+step.row)
	}
}
