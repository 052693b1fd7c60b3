package builtin

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// expiring lists the verbs whose keys expire, each with its result for a key's rows, which are in order of time.
var expiring = []struct {
	name   string
	config func(expire string) operatortest.Case
	result func(rows []rigRow) string
}{
	{"latest", func(expire string) operatortest.Case {
		return operatortest.Case{Spec: tableSpec, Config: operatortest.Config{"key": "k", "expire": expire}}
	}, func(rows []rigRow) string {
		last := rows[len(rows)-1]
		return fmt.Sprintf("%d %d %d ", last.k, last.id, last.v)
	}},
	{"ordered", func(expire string) operatortest.Case {
		return operatortest.Case{Spec: tableSpec, Config: operatortest.Config{"key": "k", "order": "v", "expire": expire}}
	}, func(rows []rigRow) string {
		best := slices.MaxFunc(rows, func(a, b rigRow) int { return cmp.Or(cmp.Compare(a.v, b.v), cmp.Compare(a.at, b.at)) })
		return fmt.Sprintf("%d %d %d ", best.k, best.id, best.v)
	}},
	{"totals", func(expire string) operatortest.Case {
		return operatortest.Case{Spec: aggregateSpec, Config: operatortest.Config{"by": "k", "expire": expire,
			"compute": operatortest.Map{{"n", "count()"}, {"d", "count_distinct(v)"}, {"e", "count_distinct(v) where id % 2 == 0"}, {"f", "first(id)"}}}}
	}, func(rows []rigRow) string {
		distinct, even := map[int64]bool{}, map[int64]bool{}
		for _, r := range rows {
			if distinct[r.v] = true; r.id%2 == 0 {
				even[r.v] = true
			}
		}
		return fmt.Sprintf("%d %d %d %d %d ", rows[0].k, len(rows), len(distinct), len(even), rows[0].id)
	}},
}

// TestExpiryEqualsModel reads partitions at very different speeds, with restarts, in memory and on disk. The
// table must end with each key's rows since its last gap, unless the last watermark has passed another.
func TestExpiryEqualsModel(t *testing.T) {
	const expire = 20_000
	seed := testseed.Get(t)
	for _, verb := range expiring {
		for run := range uint64(testseed.Size(6, 40)) {
			rng := rand.New(rand.NewPCG(seed, run))
			var splits [3][]rigRow
			living, at := map[int64][]rigRow{}, int64(0)
			for id := range int64(400) {
				at += 1000 * (1 + rng.Int64N(3))
				row := rigRow{k: rng.Int64N(12), id: id, v: rng.Int64N(5), at: at}
				if had := living[row.k]; had != nil && had[len(had)-1].at+expire <= at {
					delete(living, row.k)
				}
				i := rng.IntN(len(splits))
				living[row.k], splits[i] = append(living[row.k], row), append(splits[i], row)
			}
			r := newTableRig(t, verb.config("20ms"), []int64{rigUnlimited, 256 << 10}[run%2])
			watermark := playSplits(r, rng, splits[:])
			want := rigOutput{}
			for _, rows := range living {
				if rows[len(rows)-1].at+expire > watermark {
					want[verb.result(rows)] = 1
				}
			}
			if !maps.Equal(r.out, want) || !maps.Equal(r.scan(), want) {
				t.Fatalf("%s, run %d: emitted %v\nholds %v\nwant %v", verb.name, run, r.out, r.scan(), want)
			}
		}
	}
}

// playSplits sends all rows and the end of input. It returns the last watermark before that.
func playSplits(r *tableRig, rng *rand.Rand, splits [][]rigRow) (watermark int64) {
	reached, longest := slices.Repeat([]int64{columnar.MinTime}, len(splits)), 1+rng.IntN(60)
	for slices.ContainsFunc(splits, func(rows []rigRow) bool { return len(rows) > 0 }) {
		i := rng.IntN(len(splits))
		if n := min(len(splits[i]), 1+rng.IntN(longest)); n > 0 {
			r.send(0, 0, splits[i][:n])
			reached[i], splits[i] = splits[i][n-1].at, splits[i][n:]
		}
		if w := slices.Min(reached); w != columnar.MinTime && rng.IntN(3) > 0 {
			r.advance(w, w)
		}
		if rng.IntN(4) == 0 {
			if r.commit(); rng.IntN(3) == 0 {
				r.open()
			}
		}
	}
	r.advance(0, slices.Min(reached))
	r.advance(0, columnar.MaxTime)
	r.commit()
	return slices.Min(reached)
}

// TestManyKeysExpire: keys that are mostly on disk expire in steps, and leave nothing behind.
func TestManyKeysExpire(t *testing.T) {
	testseed.Slow(t)
	for _, verb := range expiring[1:] {
		r, keys := newTableRig(t, verb.config("1s"), 1<<20), int64(testseed.Size(12_000, 150_000))
		r.advance(0, 0)
		for k := int64(0); k < keys; k += 1000 {
			rows := make([]rigRow, 1000)
			for i := range rows {
				rows[i] = rigRow{k: k + int64(i), v: 1, at: 5}
			}
			r.send(0, 0, rows)
			r.commit()
		}
		if len(r.out) != int(keys) {
			t.Fatalf("%s: %d rows of %d keys", verb.name, len(r.out), keys)
		}
		r.task.LimitEpoch(func() bool { return true })
		r.advance(0, 1_000_005)
		r.commit()
		if entries := r.entries(); len(r.out) > 0 || r.steps < 2 || entries > rigPartitions {
			t.Errorf("%s: %d rows and %d entries of state are left after %d steps", verb.name, len(r.out), entries, r.steps)
		}
	}
}

func (r *tableRig) entries() (n int) {
	r.must(r.task.View("op").Entries(func(int32, []byte, []byte) error { n++; return nil }))
	return n
}

// TestExpireIsEdited adds, changes and removes expire under the same state.
func TestExpireIsEdited(t *testing.T) {
	for _, verb := range expiring {
		r := newTableRig(t, verb.config("never"), rigUnlimited)
		edit := func(expire string) {
			r.commit()
			c, layout := verb.config(expire), r.plan.StateLayout
			c.Schema = r.schema
			if r.plan = c.Plan(t); !r.plan.StateLayout.Equal(layout) {
				t.Fatalf("%s: expire changes the layout", verb.name)
			}
			r.open()
		}
		expect := func(watermark int64, keys int) {
			t.Helper()
			r.advance(0, watermark)
			if r.commit(); len(r.out) != keys {
				t.Fatalf("%s at %d: %v, want %d keys", verb.name, watermark, r.out, keys)
			}
		}
		r.send(0, 0, []rigRow{{k: 1}, {k: 2}})
		edit("10ms")
		expect(100_000, 2)
		r.send(0, 0, []rigRow{{k: 2, at: 105_000}})
		expect(109_999, 2)
		expect(110_000, 1)
		edit("50ms")
		expect(154_999, 1)
		r.send(0, 0, []rigRow{{k: 3, at: 900_000}}) // it waits, where order matters
		edit("never")
		expect(9_000_000, 2)
		if n := r.entries(); n > 4 { // the keys, and their distinct values
			t.Errorf("%s: %d entries of state are left", verb.name, n)
		}
	}
}
