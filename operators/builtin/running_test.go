package builtin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// rowWindow is a trailing window. Times are in microseconds, and zero means none.
type rowWindow struct {
	last, expire, next int64
	rows               int
}

func (w rowWindow) config(lateness int64, compute operatortest.Map) operatortest.Config {
	us := func(t int64) string { return fmt.Sprintf("%dus", t) }
	window := operatortest.Config{"lateness": us(lateness)}
	config := operatortest.Config{"by": "shop", "window": window, "compute": compute}
	switch {
	case w.last > 0:
		window["last"] = us(w.last)
	case w.rows > 0:
		window["last_rows"] = w.rows
	default:
		window["last"] = "unlimited"
	}
	if w.expire > 0 {
		config["expire"] = us(w.expire)
	}
	if w.next > 0 {
		window["next"] = us(w.next)
	}
	return config
}

// of returns the window of the last of a key's rows.
func (w rowWindow) of(rows []sale) []sale {
	from, now := len(rows)-1, rows[len(rows)-1].At
	for from > 0 && (w.last == 0 || rows[from-1].At > now-w.last) && (w.rows == 0 || len(rows)-from < w.rows) &&
		(w.expire == 0 || rows[from].At-rows[from-1].At < w.expire) {
		from--
	}
	return rows[from:]
}

func TestNeighborsAndRunningTotalsAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	const orNull = "amount % 3 == 0 ? nil : string(amount)"
	text := func(rows []sale, i int) string {
		if i < 0 || i >= len(rows) || rows[i].Values[2].(int)%3 == 0 {
			return "null"
		}
		return show(rows[i].Values[2])
	}
	for range testseed.Size(1, 8) {
		short := []int64{1000, 150_000, 600_000}[rng.IntN(3)]
		for _, w := range []rowWindow{{}, {expire: short, next: 400_000}, {rows: 4 + rng.IntN(40), expire: short}, {rows: 5, next: short}, {last: 1_500_000}} {
			outOfOrder, lateness := []int64{0, 500_000}[rng.IntN(2)], []int64{0, 700_000}[rng.IntN(2)]
			rows, accepted, want := randomSales(rng, outOfOrder, lateness)
			compute := operatortest.Map{
				{"rows", "count()"}, {"ones", "count() where sold_at == 1"}, {"total", "sum(amount)"}, {"mean", "avg(float(amount) / 4)"}, {"low", "min(amount)"}, {"high", "max(amount % 7)"},
				{"begin", "first(amount)"}, {"text", "last(string(amount))"}, {"kinds", "count_distinct(amount % 7)"}, {"middle", "median(amount % 50)"},
				{"before", "previous(" + orNull + ")"}, {"third", "previous(" + orNull + ", 3)"}, {"one", "previous(" + orNull + ", 2) where sold_at == 1"},
			}
			if w.next > 0 {
				compute = append(compute, [2]string{"after", "next(" + orNull + ")"}, [2]string{"second", "next(" + orNull + ", 2)"})
			}
			byShop := map[any][]sale{}
			for _, r := range accepted {
				byShop[r.Values[0]] = append(byShop[r.Values[0]], r)
			}
			for _, all := range byShop {
				for i, r := range all {
					in := w.of(all[:i+1])
					ones := slices.DeleteFunc(slices.Clone(in[:len(in)-1]), func(o sale) bool { return o.Values[1] != 1 })
					var fifties []int
					for _, o := range in {
						fifties = append(fifties, o.Values[2].(int)%50)
					}
					fields := strings.Fields(trailingText(r, in))
					fields = append(fields[:len(fields)-3], fmt.Sprint(medianOf(fifties)), text(in, len(in)-2), text(in, len(in)-4), text(ones, len(ones)-2))
					if w.next > 0 {
						soon := slices.DeleteFunc(slices.Clone(all[i:]), func(o sale) bool { return o.At > r.At+w.next })
						fields = append(fields, text(soon, 1), text(soon, 2))
					}
					want = append(want, fmt.Sprintf("%s @%d", strings.Join(fields, " "), r.At))
				}
			}
			operatortest.Test(t, operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, saleSchema), Rows: rows, OutOfOrder: outOfOrder, Want: want,
				Config: w.config(lateness, compute)})
		}
	}
}

// Rows of one time keep their order when a window is restored, from memory's layout or the disk's.
func TestPreviousAmongRowsOfOneTime(t *testing.T) {
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "key: int64, n: int64"), Config: operatortest.Config{
		"by": "key", "window": operatortest.Config{"last": "3s"}, "compute": operatortest.Map{{"before", "previous(n)"}},
	}}
	for n := range testseed.Size(200, 600) {
		at, before := int64(n/40)*300_000, "null"
		if n >= 10 {
			before = fmt.Sprint(n - 10)
		}
		c.Rows = append(c.Rows, operatortest.Row{At: at, Values: []any{n % 10, n}})
		c.Want = append(c.Want, fmt.Sprintf("%d %d %s @%d", n%10, n, before, at))
	}
	operatortest.Test(t, c)
}

func TestRunningTotalsGoOnInALaterRun(t *testing.T) {
	r := newTrailingRun(t, operatortest.Config{"last": "unlimited"})
	for _, times := range [][]int64{{100, 105}, {50}, {200}} {
		r.open()
		r.add(1, columnar.MaxTime, times...)
		r.check(r.op.Close())
	}
	if want := []int64{1, 2, 3, 4}; !slices.Equal(r.got, want) {
		t.Errorf("counts %v, want %v", r.got, want)
	}
}

// A key of running totals takes the same state whatever its rows, and expire removes all of it.
func TestIdleKeysLeaveNoState(t *testing.T) {
	compute := operatortest.Map{{"n", "count()"}, {"kinds", "count_distinct(key)"}, {"before", "previous(key)"}, {"after", "next(key)"}}
	for _, w := range []rowWindow{{expire: 5000, next: 10}, {rows: 200, expire: 5000, next: 10}} {
		r := newTrailingRun(t, operatortest.Config{"last_rows": 1})
		config := w.config(0, compute)
		config["by"] = "key"
		r.plan = operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "key: int64"), Config: config}.Plan(t)
		r.open()
		var level int64
		for epoch := range int64(40) {
			r.add(epoch, epoch*1000+900, slices.Repeat([]int64{epoch * 1000}, 300)...)
			if keys := r.task.Stats().Keys; epoch < 20 {
				level = max(level, keys)
			} else if keys > level || keys > 200 {
				t.Fatalf("%+v: %d state keys in epoch %d, and at most %d before", w, keys, epoch, level)
			}
		}
		r.check(r.op.Close())
	}
}

func TestExpireCanBeAddedAndRemoved(t *testing.T) {
	for _, w := range []rowWindow{{}, {rows: 100}} {
		r := newTrailingRun(t, operatortest.Config{"last_rows": 1})
		for _, run := range []struct{ expire, key, at int64 }{
			{0, 1, 0}, {0, 2, 10},
			{1000, 1, 5000}, // older keys count from this run
			{1000, 1, 5900}, {1000, 2, 7000}, {1000, 1, 7100},
			{0, 1, 20_000},
			{1000, 1, 30_000},
		} {
			w.expire = run.expire
			config := w.config(0, operatortest.Map{{"n", "count()"}})
			config["by"] = "key"
			r.plan = operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "key: int64"), Config: config}.Plan(t)
			r.open()
			r.add(run.key, run.at+1, run.at)
			r.check(r.op.Close())
		}
		if want := []int64{1, 1, 2, 3, 1, 1, 2, 3}; !slices.Equal(r.got, want) {
			t.Errorf("%+v: counts %v, want %v", w, r.got, want)
		}
	}
}
