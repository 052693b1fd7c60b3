package builtin

import (
	"log/slog"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// TestHeldRowsDoNotAllocate runs epochs of the verbs that hold rows, on a stream with one row a
// second. They may allocate for each batch, but not for each row.
func TestHeldRowsDoNotAllocate(t *testing.T) {
	schema := operatortest.Schema(t, "k: int64, id: int64")
	both, on := []*columnar.Schema{schema, schema}, operatortest.Config{"columns": "k"}
	for name, c := range map[string]operatortest.Case{
		"dedup":         {Spec: dedupSpec, Schema: schema, Config: operatortest.Config{"by": "k", "within": "1h"}},
		"top":           {Spec: topSpec, Schema: schema, Config: operatortest.Config{"rows": 3, "by": "k", "order": "id desc"}},
		"top in window": {Spec: topSpec, Schema: schema, Config: operatortest.Config{"rows": 3, "order": "id desc", "window": operatortest.Config{"tumbling": "10s"}}},
		"interval join": {Spec: joinSpec, Schemas: both, Config: operatortest.Config{"on": on, "prefix": "r_", "within": operatortest.Config{"apart": "1s"}}},
		"match": {Spec: matchSpec, Schema: schema, Config: operatortest.Config{"by": "k", "within": "1h", "compute": operatortest.Map{{"first", "a.id"}},
			"steps": []operatortest.Config{{"": "a", "where": "id >= 0"}, {"": "b", "where": "id > 0"}}}},
		"running totals": {Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{"by": "k", "window": operatortest.Config{"last": "unlimited", "next": "1m"}, "expire": "1h",
			"compute": operatortest.Map{{"total", "sum(id)"}, {"before", "previous(id)"}, {"after", "next(id)"}}}},
		"previous":   {Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{"by": "k", "window": operatortest.Config{"last_rows": 2}, "compute": operatortest.Map{{"before", "previous(id)"}}}},
		"two tables": tablesCase(t, "left"),
	} {
		if got := allocsPerRow(t, c); got > 0.2 {
			t.Errorf("%s: %.2f allocations per row", name, got)
		}
	}
}

// allocsPerRow gives each input one batch per epoch, of the columns k and id. In a table, the rows
// replace those of the epoch before.
func allocsPerRow(t *testing.T, c operatortest.Case) float64 {
	const rows, second = 2000, 1_000_000
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := statestore.Open(statestore.Options{FS: vfs.Memory(), Dir: "/state", Logger: slog.New(slog.DiscardHandler),
		Identity: statestore.Identity{Pipeline: "test", Partitions: 1}})
	must(err)
	defer store.Close()
	task, err := store.Task([]int32{0})
	must(err)
	defer task.Release()
	plan := c.Plan(t)
	op, err := plan.New()
	must(err)
	must(op.Open(&operators.Context{State: task.View("op")}))

	var encoder columnar.KeyEncoder
	out, integer, keys := &batchSizes{}, columnar.Type{Kind: columnar.Int64}, &columnar.Keys{}
	k, ids, times, back := make([]int64, rows), make([]int64, rows), make([]int64, rows), make([]bool, rows)
	send := func(first int64, retract bool) {
		for i := range int64(rows) {
			k[i], ids[i], times[i], back[i] = i, first+i, (first+i)*second, retract
		}
		for input, key := range plan.Key {
			b := &columnar.Batch{Cols: []arrow.Array{columnar.Integers(integer, k), columnar.Integers(integer, ids)}, Rows: rows, EventTime: times, Back: back, Keys: keys}
			if b.Schema = c.Schema; c.Schemas != nil {
				b.Schema = c.Schemas[input]
			}
			encoder.Encode(b, []int{0}[:len(key)], 1, keys)
			must(op.Process(input, b, out))
		}
	}
	next := int64(0)
	epoch := func() {
		if c.Tables != nil && next > 0 {
			send(next-rows, true)
		}
		send(next, false)
		next += rows
		must(op.Watermark((next-1)*second, out))
		must(op.(operators.EpochFlusher).FlushEpoch(out))
		task.Commit()
	}
	for range 4 {
		epoch()
	}
	allocs := testing.AllocsPerRun(4, epoch)
	if out.rows < rows {
		t.Errorf("%s has emitted only %d rows", c.Spec.Name, out.rows)
	}
	return allocs / rows
}
