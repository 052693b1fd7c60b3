package record

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
)

// changeRecords is a batch as tools that capture changes of a database write it: each
// record repeats its schema, so that gzip and zstd make a hundredth of it or less.
func changeRecords(codec Codec, n int) []byte {
	schema := bytes.Repeat([]byte(`{"type":"string","optional":true,"field":"name"},`), 80)
	var b Builder
	for i := range n {
		b.Append(int64(i), fmt.Appendf(nil, "%d", i), fmt.Appendf(nil, `{"schema":[%s{}],"payload":{"id":%d}}`, schema, i), nil)
	}
	h := Plain()
	h.Attributes |= int16(codec)
	return bytes.Clone(b.Finish(h))
}

// A pipeline ended at the first batch of change records, and a compacted topic took
// none: how much a batch may decompress to went by its compressed size.
func TestBatchesThatCompressMoreThanAHundredfold(t *testing.T) {
	const n = 3000
	for _, codec := range []Codec{Gzip, Zstd} {
		batch := changeRecords(codec, n)
		var r Reader
		if err := r.Reset(batch); err != nil {
			t.Fatalf("%v: %v", codec, err)
		}
		if len(r.rest) < 100*len(batch) {
			t.Fatalf("%v: %d bytes of %d", codec, len(batch), len(r.rest))
		}
		var s Sieve
		got, err := s.Sift(batch, 0, func(rec *Record) bool { return rec.Offset%2 == 0 })
		if err != nil || got.Kept != n/2 {
			t.Errorf("%v: the sieve left %d: %v", codec, got.Kept, err)
		}
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				seen := 0
				err := Each(batch, func(rec *Record) bool {
					if int64(seen) != rec.Offset || !bytes.HasSuffix(rec.Value, fmt.Appendf(nil, `{"id":%d}}`, seen)) {
						t.Errorf("%v: record %d has offset %d and ends with %s", codec, seen, rec.Offset, rec.Value[len(rec.Value)-12:])
						return false
					}
					seen++
					return true
				})
				if err != nil || seen != n {
					t.Errorf("%v: %d records: %v", codec, seen, err)
				}
			})
		}
		wg.Wait()
	}
}

func TestEachStopsWhenItIsTold(t *testing.T) {
	for _, n := range []int{10, 3000} {
		seen := 0
		if err := Each(changeRecords(Zstd, n), func(*Record) bool { seen++; return seen < 3 }); err != nil || seen != 3 {
			t.Errorf("%d records: saw %d: %v", n, seen, err)
		}
	}
}

// A Reader that stays for long, as one for each partition of a pipeline does, does not
// keep what an unusually large batch took.
func TestReaderLetsGoOfLargeBatches(t *testing.T) {
	var r Reader
	if err := r.Reset(changeRecords(Zstd, 3000)); err != nil {
		t.Fatal(err)
	}
	for rec := (Record{}); r.Next(&rec); {
	}
	if r.Err() != nil || cap(r.rest) > 0 || cap(r.buf.bytes) > keptBytes {
		t.Fatalf("keeps %d and %d bytes: %v", cap(r.rest), cap(r.buf.bytes), r.Err())
	}
}
