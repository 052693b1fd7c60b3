package topic

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The records fill several fetches, so that reads begin and end within them.
func TestRecallEqualsFind(t *testing.T) {
	t.Parallel()
	c, random := cluster(t, kfake.SeedTopics(1, "t")), rand.New(rand.NewPCG(1, 2))
	values := make([]string, 15_000)
	for i := range values {
		values[i] = fmt.Sprintf(`{"n":%d,"pad":"%x%s"}`, i, random.Uint64(), strings.Repeat("x", random.IntN(100)))
	}
	write(t, c, values...)
	s, ctx := open(t, c, "earliest"), testwait.Context(t)
	splits, err := s.Splits(ctx)
	if err != nil {
		t.Fatal(err)
	}
	opened, err := s.Open(ctx, splits[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	r := opened.(findingReader)
	finder := r.NewFinder()
	defer finder.Close()
	for read := 0; read < len(values); {
		r.LimitRows(1 + random.IntN(3000))
		got, err := r.Read(ctx)
		if err != nil {
			t.Fatal(err)
		}
		read += got.Batch.Rows
		for range min(got.Batch.Rows, 10) {
			offset := got.Batch.Pos.Offset[random.IntN(got.Batch.Rows)]
			key, value, ok := r.Recall(offset)
			foundKey, found, _ := finder.Find(ctx, offset, true)
			if !ok || string(value) != values[offset] || !bytes.Equal(value, found) || !bytes.Equal(key, foundKey) {
				t.Fatalf("offset %d: recalled %s=%s (%v), and found %s=%s, want %s", offset, key, value, ok, foundKey, found, values[offset])
			}
		}
	}
	if _, err := r.Read(ctx); err != nil {
		t.Fatal(err)
	}
	if _, value, ok := r.Recall(int64(len(values) - 1)); ok {
		t.Errorf("a later read still holds %s", value)
	}
}
