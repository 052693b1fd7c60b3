package parquet

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func TestReadingAheadChangesNothing(t *testing.T) {
	queued := 0
	for seed := range testseed.Range(testseed.Size(6, 200)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var groups []*columnar.Batch
		for i := range 8 {
			groups = append(groups, variedRows(20*i, 3+rng.IntN(17)))
		}
		data, schema, want := write("snappy", groups...), everyType, []string(nil)
		switch rng.IntN(6) {
		case 0:
			data[rng.IntN(len(data)/2)]++
		case 1: // error rows
			schema = strings.Replace(schema, "f: float64|null", "f: float64", 1)
		case 2:
			want = []string{"tag", "items"}
		}
		from, limit := rng.Int64N(24), 1+rng.IntN(6)
		read := func(processors int) ([]string, error) {
			r := must(newReader(fileOf(data), schemaOf(schema), want, spec.Config{})).(*reader)
			defer r.Close()
			must(0, r.SeekRow(from))
			r.ReadAhead(processors)
			rows, err := drain(r, limit)
			if r.queue.spare != nil {
				queued++
			}
			return rows, err
		}
		serial, wantErr := read(1)
		got, err := read(2 + rng.IntN(3))
		if n := min(len(got), len(serial)); err != nil { // the batch that fails can begin elsewhere
			got, serial = got[:n], serial[:n]
		}
		if !slices.Equal(got, serial) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Fatalf("seed %d: read %q and %v, want %q and %v", seed, got, err, serial, wantErr)
		}
	}
	if queued == 0 {
		t.Error("no row group was decoded ahead")
	}
}
