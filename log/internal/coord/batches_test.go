package coord

import (
	"bytes"
	"testing"

	"github.com/millrace/millrace/internal/kafka/record"
)

// What takes more than a record batch may have is written in several, in order.
func TestLargeBatchesAreDivided(t *testing.T) {
	b := Batch{ProducerID: -1, ProducerEpoch: -1}
	for i := range 3000 {
		b.Records = append(b.Records, KV{Key: []byte{byte(i), byte(i >> 8)}, Value: bytes.Repeat([]byte{1}, 1000)})
	}
	b.Records = append(b.Records, KV{Key: []byte{255, 255}, Value: make([]byte, 2*batchBytes)}) // alone it is what it is
	raw := b.Encode()
	offset, batches, next := int64(0), 0, 0
	for rest := raw; len(rest) > 0; batches++ {
		batch, after, err := record.Split(rest)
		if err != nil {
			t.Fatal(err)
		}
		h, err := record.Check(batch, record.Limits{Sparse: true})
		if err != nil {
			t.Fatal(err)
		}
		if h.Size() > batchBytes && h.Count > 1 {
			t.Errorf("batch %d has %d records in %d bytes", batches, h.Count, h.Size())
		}
		rest, offset = after, offset+int64(h.Count)
	}
	_, err := Decode(raw, 0, func(r Record) error {
		if !bytes.Equal(r.Key, b.Records[next].Key) {
			t.Fatalf("record %d has key %v", next, r.Key)
		}
		next++
		return nil
	})
	if err != nil || next != len(b.Records) || offset != int64(next) || batches != 4 {
		t.Errorf("%d records in %d batches, %v", next, batches, err)
	}
}
