package ask_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
)

// After a trim, the same query said "rows up to" one hour from held rows, and another hour from the log. It judged the trim by
// the first row that it saw, and held rows lack those that a later record has replaced. So a range could also lack its note.
func TestTrimIsJudgedByTheFirstRecordLeft(t *testing.T) {
	const later, earlier = 7, 6
	for name, replacement := range map[string]int{"replaced": 2, "deleted": -1} {
		t.Run(name, func(t *testing.T) {
			onLog(t, func(f *fixture) {
				f.addHistory()
				f.outputs.Sinks[0].Windows = "open"
				f.describe()
				// keyAt returns a key whose row of an hour is in partition 0.
				keyAt := func(hour int) (k int) {
					for record.Partition(fmt.Appendf(nil, "[%d,%q]", k, hourAt(hour)), partitions) != 0 {
						k++
					}
					return k
				}
				first := client.TopicPartition{Topic: "h"}
				ends, err := f.client.ListOffsets(f.Context(), client.HighWatermark, first)
				f.must(err)
				f.writeAt(keyAt(later), later, 1)
				f.writeAt(keyAt(earlier), earlier, 1)
				f.writeAt(keyAt(later), later, replacement)
				f.end(true)
				f.must(f.client.DeleteRecords(f.Context(), first, ends[first]))
				want := []string{"incomplete: topic h has deleted its oldest records, so rows up to " + hourAt(later) + " can be missing"}
				for from, want := range map[int][]string{0: want, earlier: want, later: want, later + 1: nil} {
					got := f.check(ask.Query{Source: "p:h", From: hourAt(from), To: hourAt(from + 2), Compute: []string{"count()"}})
					if !slices.Equal(got.Notes, want) {
						f.Errorf("from %s: got %q", hourAt(from), got.Notes)
					}
				}
			})
		})
	}
}
