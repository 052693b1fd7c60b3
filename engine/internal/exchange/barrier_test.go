package exchange

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

func FuzzBarrier(f *testing.F) {
	seed := Barrier{Draining | Quiet, []Front{Complete, {Watermark: columnar.MinTime}}, []eventtime.Summary{eventtime.NoSplits}, []Tally{{-5, 9, 2}}, []TruncatedHop{{1, -7, nil}, {0, 3, &reread.Step{Ends: true, Before: 9, Span: reread.Span{{{Column: "day", To: []byte{1, 2}}}}}}}, map[sinkwatermark.Target]int64{0: 4, 1<<32 - 1: -3}}
	if got, err := ReadBarrier(seed.Append(nil), 2, 1); err != nil || !reflect.DeepEqual(got, seed) {
		f.Fatalf("got %+v, %v", got, err)
	}
	for n := range len(seed.Append(nil)) + 1 {
		f.Add(seed.Append(nil)[:n])
	}
	f.Fuzz(func(t *testing.T, encoded []byte) {
		b, err := ReadBarrier(encoded, 2, 1)
		if err != nil {
			return
		}
		if again, err := ReadBarrier(b.Append(nil), 2, 1); err != nil || !reflect.DeepEqual(again, b) {
			t.Fatalf("%+v becomes %+v, %v", b, again, err)
		}
	})
}

// A table follows the streams that have begun, and concludes that all have ended only if none is still to begin.
func TestSeen(t *testing.T) {
	const waits, ended = columnar.MinTime, columnar.MaxTime
	for _, c := range [][3]int64{{waits, 5, 5}, {waits, ended, waits}, {5, ended, 5}, {5, 7, 5}, {ended, ended, ended}, {waits, waits, waits}} {
		a, b := eventtime.Summary{Seen: c[0]}, eventtime.Summary{Seen: c[1]}
		if a.With(b).Seen != c[2] || b.With(a).Seen != c[2] {
			t.Errorf("%v: got %d and %d", c, a.With(b).Seen, b.With(a).Seen)
		}
	}
}
