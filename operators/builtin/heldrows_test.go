package builtin

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// TestHeldRowsAreAudited stores rows in each layout, and asks other versions of the operator what they lack.
func TestHeldRowsAreAudited(t *testing.T) {
	type config = operatortest.Config
	const stored = "shop: string, amount: int64|null, note: string"
	for name, c := range map[string]struct {
		spec   *operators.Spec
		config config
	}{
		"dedup":    {dedupSpec, config{"by": "shop", "within": "10s"}},
		"top":      {topSpec, config{"by": "shop", "rows": 9, "order": "shop", "window": config{"tumbling": "10s"}}},
		"trailing": {aggregateSpec, config{"by": "shop", "window": config{"last": "10s"}, "compute": operatortest.Map{{"n", "count()"}}}},
		"join":     {joinSpec, config{"on": config{"columns": "shop"}, "within": config{"apart": "10s"}, "prefix": "right_", "keep": "left"}},
	} {
		plan := func(schema string) *operators.Plan {
			schemas := slices.Repeat([]*columnar.Schema{operatortest.Schema(t, schema)}, max(1, len(c.spec.Inputs)))
			return operatortest.Case{Spec: c.spec, Schemas: schemas, Config: c.config}.Plan(t)
		}
		for _, form := range []struct {
			budget    int64
			shopBytes int
		}{{1 << 30, 1}, {0, 1}, {1 << 30, 600 << 10}, {0, 1100 << 10}}[:testseed.Size(2, 4)] {
			waiting, released := heldChangelog(t, plan(stored), operatortest.Schema(t, stored), form.budget, form.shopBytes)
			for _, w := range []struct {
				schema string
				wanted []string
				lack   string
			}{
				{stored, []string{"shop", "amount"}, ""},
				{stored, []string{"shop"}, ""},
				{stored, nil, "without the column note of type string"},
				{"shop: string, amount: float64|null", nil, "without the column amount of type float64"},
				{"shop: string, amount: int64", nil, "null in the column amount"},
			} {
				holds, wanted := plan(w.schema).Holds, [][]string{w.wanted, w.wanted}
				if got := audit(t, holds(wanted), waiting); !strings.Contains(got, w.lack) || w.lack == "" && got != "" {
					t.Errorf("%s %v, %+v: %q", name, form, w, got)
				}
				if got := audit(t, holds(wanted), released); got != "" {
					t.Errorf("%s %v, %+v, without rows: %q", name, form, w, got)
				}
			}
		}
	}
}

type changelog [][2][]byte

// heldChangelog returns the changelog of an operator that needs shop and amount: while it holds rows with a null
// amount, and when they have left.
func heldChangelog(t *testing.T, plan *operators.Plan, schema *columnar.Schema, budget int64, shopBytes int) (waiting, released changelog) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := statestore.Open(statestore.Options{FS: vfstest.NewMem(), Dir: "/s", Budget: statestore.NewBudget(budget),
		Logger: slog.New(slog.DiscardHandler), Identity: statestore.Identity{Partitions: 1}})
	must(err)
	defer store.Close()
	task, err := store.Task([]int32{0})
	must(err)
	defer task.Release()
	r := &heldRun{schema: schema, plan: plan}
	r.open(t, task, []string{"shop", "amount"})
	commit := func() {
		must(r.op.(operators.EpochFlusher).FlushEpoch(r))
		must(task.Changes(func(_ int32, key, value []byte) error {
			released = append(released, [2][]byte{bytes.Clone(key), bytes.Clone(value)})
			return nil
		}))
		task.Commit()
	}
	b := r.row([]string{"shop"})
	shop, amount := columnar.NewBuffer(schema.Columns[0].Type, 1), columnar.NewBuffer(schema.Columns[1].Type, 1)
	shop.AppendString(strings.Repeat("x", shopBytes))
	amount.AppendNull()
	b.Cols[0], b.Cols[1] = shop.Array(), amount.Array()
	new(columnar.KeyEncoder).Encode(b, []int{0}, 1, b.Keys)
	for range 3 {
		must(r.op.Process(0, b, r))
		commit()
	}
	waiting = slices.Clone(released)
	for r.op.Watermark(1e9, r) == operators.ErrUnfinished {
		commit()
	}
	commit()
	return waiting, released
}

func audit(t *testing.T, rows traits.HeldRows, records changelog) string {
	var entries statestore.EntryReader
	for again := true; again; again = rows.Again() {
		for _, r := range records {
			e, ok, err := entries.Read(0, r[0], r[1])
			if ok {
				err = rows.Read(e)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	if lack := rows.Lack(); lack != nil {
		return lack.Text
	}
	return ""
}
