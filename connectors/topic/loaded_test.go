package topic

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A partition that is written faster than it is read never catches up, but it does load.
func TestSourceLoadsWhatItFound(t *testing.T) {
	const found = 10_000
	c, ctx := cluster(t), testwait.Context(t)
	if err := client.New(c, client.Options{}).CreateTopics(ctx, client.TopicSpec{Name: "t", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	values := slices.Repeat([]string{`{"n":1}`}, found)
	write(t, c, values...)
	s := open(t, c, "earliest")
	splits, err := s.Splits(ctx)
	if err != nil {
		t.Fatal(err)
	}
	r, err := s.Open(ctx, splits[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for rows := 0; rows < 2*found; {
		got, err := r.Read(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if rows == 0 && got.Batch.Rows > 0 {
			write(t, c, values...)
		}
		if rows += got.Batch.Rows; got.Loaded != (rows >= found) {
			t.Fatalf("after %d rows, Loaded is %t", rows, got.Loaded)
		}
	}
}
