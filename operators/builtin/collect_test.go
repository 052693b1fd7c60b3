package builtin

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

const collectedSchema = `k: string, c: {sku: string, qty: int64}, tags: [string], m: {"*": int64}`

// collectedRow is a row of collectedSchema, whose list and map follow from its object.
type collectedRow struct {
	key, sku string
	qty      int
}

func randomCollected(rng *rand.Rand) collectedRow {
	return collectedRow{key: string(rune('a' + rng.IntN(3))), sku: fmt.Sprint("s", rng.IntN(10)), qty: rng.IntN(10)}
}

func (r collectedRow) values() []any {
	return []any{r.key, r.sku, r.qty, []any{r.sku}, []any{[]any{r.sku, r.qty}}}
}

// shownList returns a list as operatortest shows it. Each value has one width, so the texts sort as the values do.
func shownList(rows []collectedRow, sorted, distinct bool, show func(collectedRow) string) string {
	var texts []string
	for _, r := range rows {
		texts = append(texts, show(r)+",")
	}
	if sorted {
		slices.Sort(texts)
	}
	if distinct {
		texts = slices.Compact(texts)
	}
	return "[" + strings.Join(texts, "") + "]"
}

func (r collectedRow) object() string { return fmt.Sprintf("%s,%d", r.sku, r.qty) }
func (r collectedRow) list() string   { return "[" + r.sku + ",]" }

func TestCollectingValuesOfAStream(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	const size = 100
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, collectedSchema), OutOfOrder: 1 << 30, Config: operatortest.Config{
		"by": "k", "window": operatortest.Config{"hopping": operatortest.Config{"size": "200us", "slide": "100us"}},
		"compute": operatortest.Map{{"a", "collect(c)"}, {"b", "collect_distinct(c)"}, {"c", "collect(tags)"}, {"d", "collect_distinct(tags)"}, {"e", "last(m)"}},
	}}
	type window struct {
		key string
		end int64
	}
	windows := map[window][]collectedRow{}
	for at := range int64(300) {
		r := randomCollected(rng)
		c.Rows = append(c.Rows, operatortest.Row{Values: r.values(), At: at, Split: rng.Int32N(3)})
		for _, end := range []int64{at/size*size + size, at/size*size + 2*size} {
			windows[window{r.key, end}] = append(windows[window{r.key, end}], r)
		}
	}
	for w, rows := range windows {
		c.Want = append(c.Want, fmt.Sprintf("%s %d %d %s %s %s %s [%s,] @%d", w.key, w.end-2*size, w.end,
			shownList(rows, false, false, collectedRow.object), shownList(rows, true, true, collectedRow.object),
			shownList(rows, false, false, collectedRow.list), shownList(rows, true, true, collectedRow.list), rows[len(rows)-1].object(), w.end-1))
	}
	operatortest.Test(t, c)
}

func TestCollectingValuesOfATable(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, collectedSchema), Table: &operators.Table{}, NoEventTime: true,
		Config: operatortest.Config{"by": "k", "compute": operatortest.Map{{"a", "collect(c)"}, {"b", "collect_distinct(c.qty)"}, {"c", "min_by(tags, c.qty)"}}}}
	table := map[int]collectedRow{}
	for range 200 {
		id := rng.IntN(40)
		if old, ok := table[id]; ok {
			c.Rows = append(c.Rows, operatortest.Row{Values: old.values(), Back: true})
		}
		if delete(table, id); rng.IntN(4) > 0 {
			table[id] = randomCollected(rng)
			c.Rows = append(c.Rows, operatortest.Row{Values: table[id].values()})
		}
	}
	groups := map[string][]collectedRow{}
	for r := range maps.Values(table) {
		groups[r.key] = append(groups[r.key], r)
	}
	for key, rows := range groups {
		least := slices.MinFunc(rows, func(a, b collectedRow) int {
			return strings.Compare(fmt.Sprint(a.qty, a.sku), fmt.Sprint(b.qty, b.sku))
		})
		c.Want = append(c.Want, fmt.Sprintf("%s %s %s %s", key, shownList(rows, true, false, collectedRow.object),
			shownList(rows, true, true, func(r collectedRow) string { return fmt.Sprint(r.qty) }), least.list()))
	}
	operatortest.Test(t, c)
}

// Only distinct values count against the limit, and a table's list returns once it fits again.
func TestTheLimitOfSortedLists(t *testing.T) {
	testseed.Slow(t)
	large := func(key string, i int, back bool) operatortest.Row {
		return operatortest.Row{Values: []any{key, strings.Repeat(string(rune('a'+i)), 1<<20)}, Back: back}
	}
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "k: string, text: string"), NoEventTime: true,
		Config: operatortest.Config{"by": "k", "compute": operatortest.Map{{"texts", "collect_distinct(text)"}}}}
	for i := range 9 {
		c.Rows = append(c.Rows, large("repeats", i%2, false), large("differs", i, false))
	}
	outcome := func() (keys []string) {
		for _, row := range operatortest.Run(t, c) {
			key, _, _ := strings.Cut(row, " [")
			key, _, _ = strings.Cut(key, " null")
			keys = append(keys, key)
		}
		return slices.Compact(slices.Sorted(slices.Values(keys)))
	}
	for _, c.Table = range []*operators.Table{nil, {}} {
		if got := outcome(); !slices.Contains(got, "errors: differs") || !slices.Contains(got, "repeats") || slices.Contains(got, "errors: repeats") {
			t.Errorf("table %v: the results are those of %q", c.Table, got)
		}
	}
	c.Rows = append(c.Rows, large("differs", 0, true), large("differs", 1, true))
	if got := outcome(); !slices.Contains(got, "differs") {
		t.Errorf("the results are those of %q", got)
	}
}

func TestFaultsOfValues(t *testing.T) {
	for call, want := range map[string]string{
		"sum(c)":             "c is an object; name one of its members, such as c.sku [type-mismatch]",
		"max_by(k, c)":       "c is an object",
		"max_by(k, tags)":    "max_by orders rows by a number, a time or a bool, not by [string]",
		"count_distinct(m)":  `count_distinct does not accept {"*": int64}`,
		"collect_distinct()": "collect_distinct needs an argument",
		"last(c).skew":       `the object has no member "skew"`,
	} {
		_, err := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, collectedSchema), Config: operatortest.Config{"compute": operatortest.Map{{"x", call}}}}.TryPlan()
		checkFault(t, call, err, want)
	}
}
