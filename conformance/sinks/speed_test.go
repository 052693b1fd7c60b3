//go:build unix

package sinks

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/operators/columnar"
)

const speedRows, batchRows = 100_000, 4000
const speedSchema = "id: int64, user: string, ad: string, country: string, ok: bool, n: int64, price: decimal(2), score: float64, at: timestamp, note: string|null"

func speedBatches(b testing.TB) []*columnar.Batch {
	var batches []*columnar.Batch
	for from := 0; from < speedRows; from += batchRows {
		var objects []string
		for i := from; i < from+batchRows; i++ {
			objects = append(objects, fmt.Sprintf(`{"id":%d,"user":"user-%[1]d","ad":"spring sale","country":"DE","ok":true,"n":%[1]d,"price":%[1]d.25,"score":0.%[1]d,"at":%d}`, i, 1767225600000+i))
		}
		batches = append(batches, sinktest.Rows(b, speedSchema, objects...))
	}
	return batches
}

// BenchmarkPostgres compares a delivery with psql's \copy of the same rows into the same table.
func BenchmarkPostgres(b *testing.B) {
	batches := speedBatches(b)
	db, file := rig.StartPostgres(b, rig.PostgresVersions[0]), rig.WriteFile(b, "rows", "")
	measure := func(name, table string, write func(*testing.B)) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				write(b)
				b.StopTimer()
				db.Must(fmt.Sprintf("\\copy %s TO '%s'\nTRUNCATE %[1]s", table, file))
				b.StartTimer()
			}
			b.ReportMetric(float64(b.N*speedRows)/b.Elapsed().Seconds(), "rows/s")
		})
	}
	spec, _ := connectors.Default.Sink("postgres")
	for _, mode := range []struct{ table, keys string }{{"appended", ""}, {"upserted", "key: id"}} {
		sink := sinktest.Open(b, spec, connectors.Env{}, "schema: {"+speedSchema+"}", fmt.Sprintf("postgres: {url: %q, table: %s, create: true}, %s", db.URL(), mode.table, mode.keys))
		measure(mode.table+"/sink", mode.table, func(b *testing.B) {
			if rejected, err := sinktest.Deliver(b, sink, sinktest.Delivery(batches...)); err != nil || rejected != nil {
				b.Fatal(rejected, err)
			}
		})
		measure(mode.table+"/psql", mode.table, func(*testing.B) { db.Must(fmt.Sprintf("\\copy %s FROM '%s'", mode.table, file)) })
	}
}
