package pertable

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/operators/columnar"
)

func TestRowsAreTheSameFromMemoryAndFromTheOutbox(t *testing.T) {
	a := &dbcopy.Table{ID: "a", Key: []int{0}, Columns: []dbcopy.Column{{ID: 1, Name: "id", Type: columnar.Type{Kind: columnar.Int64}}}}
	b := &dbcopy.Table{ID: "b", Key: a.Key, Columns: a.Columns}
	set := func(table *dbcopy.Table, id int) dbcopy.Event {
		return dbcopy.Event{Kind: dbcopy.Change, Table: table, Rows: sinktest.Rows(t, "id: int64", fmt.Sprintf(`{"id":%d}`, id))}
	}
	record := func(events ...dbcopy.Event) *columnar.Batch {
		var encoder dbcopy.Encoder
		for _, e := range events {
			encoder.Add(e)
		}
		return encoder.Batch()
	}
	compared := set(a, 9)
	compared.Comparison = 1
	d := sinktest.Delivery(record(set(a, 1)), record(set(a, 2), dbcopy.Event{Kind: dbcopy.Truncate, Table: a}, set(a, 3), set(b, 4), set(a, 5)),
		record(set(b, 6)), record(compared, set(a, 7)))
	defer func(usual int) { maxHeldBytes = usual }(maxHeldBytes)
	for _, maxHeldBytes = range []int{0, 2 * columnOverhead, 1 << 20} {
		parts, err := divide(t.Context(), &dbcopy.Decoder{}, d)
		if err != nil {
			t.Fatal(err)
		}
		step, got := &Step{Next: State{Shape: Shape{}.follow(a, false)}, part: parts[0], delivery: d}, ""
		for i, chunk := range step.Chunks(1) {
			for batch, err := range chunk.Batches(t.Context()) {
				got += fmt.Sprintln(i, batch.Offset, batch.Cols[0], err)
			}
		}
		if want := "0 1 [3 5] <nil>\n1 3 [7] <nil>\n"; got != want {
			t.Errorf("with %d bytes, got\n%swant\n%s", maxHeldBytes, got, want)
		}
	}
}
