package search

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/operators/columnar"
)

// A costly filter kept a core and a gigabyte of the node busy after its caller had left. Within a
// fetch the search ignored its context, and saw its limits only in batches of over 1024 records.
func TestScanStopsWithinAFetch(t *testing.T) {
	const records = 1000
	for _, perBatch := range []int{1, records} {
		got := &client.Fetched{Next: records}
		for offset := 0; offset < records; offset += perBatch {
			var b record.Builder
			for range perBatch {
				b.Append(0, nil, nil, nil)
			}
			got.Batches = append(got.Batches, b.Finish(record.Header{BaseOffset: int64(offset)}))
		}
		read := func(ctx context.Context, s *scan) error {
			l := &lane{limit: records, window: window{span: span{0, records}}}
			if s.advance(ctx, l, nil, got); s.records > chunkRecords {
				t.Errorf("in batches of %d, the search read %d records", perBatch, s.records)
			}
			return l.err
		}
		if s := (&scan{Query: Query{MaxScanned: 1}, began: time.Now(), advanced: true}); read(t.Context(), s) != nil || !s.limited {
			t.Errorf("in batches of %d, the search did not pause at its limit", perBatch)
		}

		filter, err := NewFilter("key != nil")
		if err != nil {
			t.Fatal(err)
		}
		ctx, leave := context.WithCancel(t.Context())
		filter.fields[filter.schema.Index("key")].add = func(b *columnar.Buffer, _ int32, _ *entry) {
			b.AppendNull()
			leave()
		}
		if err := read(ctx, &scan{Query: Query{Filter: filter}}); !errors.Is(err, context.Canceled) {
			t.Errorf("in batches of %d, a canceled search ended with %v", perBatch, err)
		}
	}
}

// A filter on tiny records computed for minutes after its visitor had left, since one match can take
// the size of the pattern times that of the text.
func TestCostlyFilterFailsAtOnce(t *testing.T) {
	filter, err := NewFilter(`repeat(text, 500000) matches "[0-9]{1,900}x"`)
	if err != nil {
		t.Fatal(err)
	}
	s := &scan{Query: Query{Filter: filter}, chunk: []entry{(*Decoder)(nil).decode(t.Context(), record.Record{Offset: 3, Value: []byte("10")})}}
	if s.flush(t.Context(), &lane{window: window{span: span{0, 9}}}); !strings.Contains(s.filterError, "offset 3: the expression takes too much work") {
		t.Errorf("the error is %q", s.filterError)
	}
}

func TestFilterStopsAfterEachRecord(t *testing.T) {
	filter, err := NewFilter("true")
	if err != nil {
		t.Fatal(err)
	}
	ctx, leave := context.WithCancel(t.Context())
	leave()
	s, l := &scan{Query: Query{Filter: filter}, chunk: make([]entry, chunkRecords)}, &lane{limit: 100, window: window{span: span{0, 9}}}
	if s.flush(ctx, l); len(l.window.matches) > 1 {
		t.Errorf("%d records were filtered after the visitor left", len(l.window.matches))
	}
}
