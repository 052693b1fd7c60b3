package parquet

import (
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

const (
	tenFields = "id: int64, user: string, ad: string, country: string, at: timestamp, price: decimal(2), score: float64, clicks: int64, ok: bool, page: string"
	benchRows = 100_000
)

func tenFieldRows() (objects []string) {
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range benchRows {
		objects = append(objects, fmt.Sprintf(`{"id":%d,"user":"user-%d","ad":"ad-%d","country":"c%d","at":%d,"price":%d.%02d,"score":%.3f,"clicks":%d,"ok":%t,"page":"/p/%d"}`,
			i, rng.IntN(1e6), rng.IntN(1000), rng.IntN(30), 1767225600000+i, rng.IntN(500), rng.IntN(100), rng.Float64(), rng.IntN(20), rng.IntN(2) == 0, rng.IntN(5000)))
	}
	return objects
}

func perRow(b *testing.B) { b.ReportMetric(float64(b.Elapsed())/float64(b.N*benchRows), "ns/row") }

// BenchmarkRead decodes the same ten flat fields from Parquet with Snappy, and from JSON.
func BenchmarkRead(b *testing.B) {
	objects, schema := tenFieldRows(), schemaOf(tenFields)
	b.Run("parquet", func(b *testing.B) {
		data := write("snappy", batchOf(tenFields, objects...))
		for b.Loop() {
			if rows, err := countRows(must(newReader(fileOf(data), schema, nil, spec.Config{}))); rows != benchRows {
				b.Fatal(err)
			}
		}
		perRow(b)
	})
	b.Run("json", func(b *testing.B) {
		var lines [][]byte
		for _, object := range objects {
			lines = append(lines, []byte(object))
		}
		d := must(jsonFormat.NewDecoder(schema, nil, spec.Config{}))
		for b.Loop() {
			for _, line := range lines {
				if must(0, d.Decode(line)); d.Rows() == 4096 {
					d.Flush()
				}
			}
		}
		perRow(b)
	})
}

func BenchmarkWrite(b *testing.B) {
	rows := batchOf(tenFields, tenFieldRows()...)
	for b.Loop() {
		w := must(newWriter(io.Discard, rows.Schema, spec.Config{}))
		must(0, w.Write(rows, nil))
		must(0, w.Close())
	}
	perRow(b)
}
