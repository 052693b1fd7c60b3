package client

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A start, seek or rewind by time went back to the first commit marker of a topic whose records
// carry event time: markers have the clock's time, which is later than all of them.
func TestFindTimePassesOverMarkers(t *testing.T) {
	eachVersion(t, func(t *testing.T, _ int, cluster Cluster) {
		c, ctx := newTestClient(cluster), testwait.Context(t)
		p := newTxn(t, c, "txn")
		for _, ms := range []int64{1000, 2000, 9000, 3000, 4000} { // each takes two offsets
			if err := p.Append("out", 0, ms, nil, []byte("v")); err != nil {
				t.Fatal(err)
			}
			if err := p.Flush(ctx); err != nil {
				t.Fatal(err)
			}
			if err := p.End(ctx, ms != 9000); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.AwaitVisible(ctx); err != nil {
			t.Fatal(err)
		}
		written, empty := TopicPartition{"out", 0}, TopicPartition{"out", 1}
		for ms, want := range map[int64]int64{0: 0, 2000: 2, 2001: 6, 4000: 8, 4001: 10} {
			got, err := c.FindTime(ctx, ms, written, empty)
			if err != nil || got[written] != want || got[empty] != 0 {
				t.Errorf("at %d ms: %v, %v; want offset %d", ms, got, err, want)
			}
		}
	})
}
