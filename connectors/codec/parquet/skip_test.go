package parquet

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/contract/skipping"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func TestRowsKeepTheirNumbersAmongSkippedGroups(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 100 {
		var groups []*columnar.Batch
		var want, got []int64
		var id int64
		start, skips := random.Int64N(12), map[[2]int64]bool{}
		for range 12 {
			var rows []string
			first, skip := id, random.IntN(2) == 0
			for range 1 + random.IntN(20) {
				rows = append(rows, fmt.Sprintf(`{"id": %d}`, id))
				if !skip && id >= start {
					want = append(want, id)
				}
				id++
			}
			groups = append(groups, batchOf("id: int64", rows...))
			skips[[2]int64{first, id - 1}] = skip
		}
		r := must(newReader(fileOf(write("none", groups...)), groups[0].Schema, nil, spec.Config{})).(*reader)
		must(0, r.SeekRow(start))
		must(0, r.SkipGroups(func(_ int64, ranges skipping.Ranges) bool {
			low, high, nulls, known := ranges("id")
			return known && !nulls && skips[[2]int64{low, high}]
		}))
		r.ReadAhead(1 + random.IntN(4))
		for limit := 1 + random.IntN(8); ; {
			b, err := r.Read(limit, nil)
			if err == io.EOF {
				break
			}
			if ids := columnar.Int64s(must(b, err).Cols[0]); !slices.Equal(ids, b.Pos.Offset) {
				t.Fatalf("the rows %v have the numbers %v", ids, b.Pos.Offset)
			}
			got = append(got, b.Pos.Offset...)
		}
		must(0, r.Close())
		if !slices.Equal(got, want) || r.Row() != id {
			t.Fatalf("read %v up to row %d, want %v up to %d", got, r.Row(), want, id)
		}
	}
}

func TestStatisticsOfOlderWriters(t *testing.T) {
	var meta footerStatistics
	data := write("none", batchOf("n: int64|null", `{"n": 1}`))
	r := must(newReader(fileOf(data), schemaOf("n: int64|null"), nil, spec.Config{})).(*reader)
	must(unmarshal(must(r.fetcher.encodedFooter()), &meta))
	meta.Orders = nil
	one, two := little(int64(1)), little(int64(2))
	for name, c := range map[string]struct {
		meaning meaning
		given   statistics
		known   bool
	}{
		"signed":       {signed, statistics{SignedMin: one, SignedMax: two}, true},
		"unsigned":     {unsigned, statistics{SignedMin: one, SignedMax: two}, false},
		"no order":     {signed, statistics{Min: one, Max: two}, false},
		"reversed":     {signed, statistics{SignedMin: two, SignedMax: one}, false},
		"wrong length": {signed, statistics{SignedMin: one[:3], SignedMax: two}, false},
	} {
		cursor := r.cursors[0]
		cursor.leaf.typ.meaning = c.meaning
		meta.Groups[0].Chunks[0].Meta.Statistics = c.given
		if got := cursor.rangeOf(meta.of(0, cursor.leaf), 1); got.known != c.known || !got.nulls {
			t.Errorf("%s: the range is %+v", name, got)
		}
	}
}
