package ask_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/query/ask"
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

// A count behind an open transaction lacked rows without a note. The pipeline's own epoch hides none, however long.
func TestOpenTransactionIsNoted(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "a=1")
		f.write("t", "a=2")
		expect := func(when string, noted bool) {
			t.Helper()
			for _, source := range []string{"t", "p:t"} {
				a := f.ask(ask.Query{Source: source})
				if a.err != nil || strings.Contains(a.String(), "incomplete: an open transaction hides") != noted {
					t.Errorf("%s, %s gives %v", when, source, a)
				}
			}
		}
		time.Sleep(10 * time.Second)
		expect("in a long epoch", false)
		f.end(true)

		f.write("t", "a=3")
		first := f.writer
		f.writer = f.client.NewTxnProducer(client.TxnOptions{TransactionalID: "p/1"})
		defer first.Close()
		f.must(f.writer.Init(f.Context()))
		f.commit("t", "a=4")
		expect("while the epochs of two workers overlap", false)
		time.Sleep(10 * time.Second)
		expect("once one of them hangs", true)
	})
}
