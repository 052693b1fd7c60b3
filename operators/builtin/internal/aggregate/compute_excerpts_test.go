package aggregate

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/operatortest"
)

// excerptEntries has expressions as SQL writes them, by the excerpt that they get. $ stands for the call.
// otherExcerpts has, by the first word of such a name, an expression that needs another excerpt of the same call.
var excerptEntries, otherExcerpts = func() (map[string][2]string, map[string]string) {
	mode := "(let _v1 = sort($%s); (let _v2 = filter(0 .. len(_v1), # == 0 or # == len(_v1) or _v1[#] != _v1[# - 1]); " +
		"len(_v1) > 0 ? _v1[_v2[sortBy(0 .. len(_v2) - 2, _v2[#] - _v2[# + 1])[0]]] : nil))"
	percentile := "(let _v1 = sort($%s); len(_v1) > 0 ? _v1[int(ceil(len(_v1) * %s)) - int(%[2]s > 0)] : nil)"
	first := func(sorted string) string { return "map(len($) > 0 ? " + sorted + " : nil, .f1)" }
	const sum, mean, desc = "len($) > 0 ? sum($) : nil", "len($) > 0 ? sum($) / len($) : nil", `, "desc"`
	const texts = "collect(string(price ?? 0) + string(ok))"
	others := map[string]string{"mode": fmt.Sprintf(percentile, "", "0.8"), "percentile": fmt.Sprintf(mode, desc), "sum": mean, "mean": sum}
	return map[string][2]string{
		"mode asc":              {fmt.Sprintf(mode, ""), texts},
		"mode desc":             {fmt.Sprintf(mode, desc), "(collect(price) where ok)"},
		"percentile asc 0.3":    {fmt.Sprintf(percentile, "", "0.3"), texts},
		"percentile asc 1":      {fmt.Sprintf(percentile, "", "1"), "collect(ok)"},
		"percentile desc 0":     {fmt.Sprintf(percentile, desc, "0"), texts},
		"percentile desc 0.5":   {fmt.Sprintf(percentile, desc, "0.5"), "(collect(string(price)) where price > 2)"},
		"sum":                   {sum, "collect_distinct(price - 3)"},
		"sum of floats":         {sum, "collect_distinct(share == 0.1 ? 0.25 : share)"},
		"mean":                  {mean, "(collect_distinct(price) where !ok)"},
		"mean of floats":        {mean, "collect_distinct(share == 0.1 ? 0.25 : share)"},
		"mean of decimals":      {mean, "collect_distinct(decimal(price / 7, 2))"},
		"first":                 {first("$"), "collect({f1: share})"},
		"first f2:asc":          {first("sortBy($, .f2)"), "collect({f1: share, f2: price})"},
		"first f2:desc":         {first(`sortBy($, .f2, "desc")`), "(collect({f1: price, f2: share}) where ok)"},
		"first f2:null f2:desc": {first(`sortBy(sortBy($, .f2, "desc"), .f2 != nil)`), "collect({f1: seen, f2: price == nil ? nil : string(price)})"},
		"first f3:desc f2:asc":  {first(`sortBy(sortBy($, .f2), .f3, "desc")`), "collect({f1: {a: price, b: seen}.b, f2: share, f3: ok})"},
	}, others
}()

// excerptPlan plans all excerptEntries, or with whole set, equal expressions that the operator does not recognize.
func excerptPlan(t *testing.T, kind string, whole bool) *operators.Plan {
	return editedExcerptPlan(t, kind, whole, nil)
}

// editedExcerptPlan is excerptPlan with some expressions replaced; see otherExcerpts.
func editedExcerptPlan(t *testing.T, kind string, whole bool, others map[string]string) *operators.Plan {
	var compute operatortest.Map
	var firstOnly []string
	for i, name := range slices.Sorted(maps.Keys(excerptEntries)) {
		around := cmp.Or(others[strings.Fields(name)[0]], excerptEntries[name][0])
		column, text := fmt.Sprint("c", i), strings.ReplaceAll(around, "$", excerptEntries[name][1])
		if strings.HasPrefix(name, "first") {
			column = "first" + column
			firstOnly = append(firstOnly, column)
		}
		if whole {
			text = "let same = (" + text + "); same"
		}
		compute = append(compute, [2]string{column, text})
	}
	config := maps.Clone(editedKinds[kind])
	config["by"], config["compute"], config["first_only"] = []string{"ad", "page"}, compute, firstOnly
	return planWithEntries(t, config, kind == "table")
}

// planWithEntries plans an aggregate that has Plan.After, which operatortest refuses.
func planWithEntries(t *testing.T, config operatortest.Config, ofTable bool) *operators.Plan {
	var after *operators.Plan
	spec := *aggregateSpec
	spec.Plan = func(in operators.PlanInput) (*operators.Plan, error) {
		plan, err := aggregateSpec.Plan(in)
		if err == nil {
			after, plan.After = plan.After, nil
		}
		return plan, err
	}
	c := operatortest.Case{Spec: &spec, Schema: operatortest.Schema(t, eventSchema), Config: config}
	if ofTable {
		c.Table = &operators.Table{Key: []string{"seen"}}
	}
	plan := c.Plan(t)
	plan.After = after
	return plan
}

// entriesOutput passes the results of calls through the stage that computes the entries.
type entriesOutput struct {
	operators.Operator
	after operators.Operator
}

type stageInput struct {
	operators.Output
	stage operators.Operator
}

func (s stageInput) Emit(b *columnar.Batch) error { return s.stage.Process(0, b, s.Output) }

func (e entriesOutput) Watermark(at int64, out operators.Output) error {
	return e.Operator.Watermark(at, stageInput{out, e.after})
}

func (e entriesOutput) FlushEpoch(out operators.Output) error {
	return e.Operator.(operators.EpochFlusher).FlushEpoch(stageInput{out, e.after})
}

// withEntries makes an open run keep the entries in place of the calls.
func (r *editedRun) withEntries() *editedRun {
	after, err := r.plan.After.New()
	r.fail(err)
	r.fail(after.Open(&operators.Context{}))
	r.op = entriesOutput{r.op, after}
	return r
}

// converted is like edited, but the new run has the results that were emitted.
func (r *editedRun) converted(plan *operators.Plan, budget int64) *editedRun {
	next := r.edited(plan, budget, nil, 0).withEntries()
	next.results = r.results
	return next
}

// refreshed is like converted for an edit of the entries, after which a table's rows are read again.
func (r *editedRun) refreshed(plan *operators.Plan, budget int64) *editedRun {
	next := r.converted(plan, budget)
	if plan.Table == nil {
		return next
	}
	clear(next.results)
	op := next.op.(entriesOutput)
	reader := op.Operator.(operators.KeyReader)
	for _, p := range next.task.Partitions() {
		keys, err := reader.ListKeys(p, nil, verb.ResultBatch)
		r.fail(err)
		for _, key := range keys {
			r.fail(reader.ReadKey(p, key, stageInput{next, op.after}))
		}
	}
	return next
}

// firstElements returns the results of a run as text, with only the first element of each list.
func (r *editedRun) firstElements() (rows []string) {
	for _, row := range r.results {
		row = maps.Clone(row)
		for name, text := range row {
			if strings.HasPrefix(name, "first") {
				row[name] = strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune("[],", r) })[0]
			}
		}
		rows = append(rows, fmt.Sprintln(row))
	}
	slices.Sort(rows)
	return rows
}

// TestExcerpts compares excerpts with the expressions over whole lists after each epoch. At a random time the state of the
// whole lists is converted, and the results that were emitted before must then be retracted as they were.
// Later edits replace the excerpts with others of the same lists, and then bring them back.
func TestExcerpts(t *testing.T) {
	for _, kind := range []string{"totals", "table", "expire", "tumbling", "early", "hopping", "sessions", "early sessions", "unlimited"} {
		t.Run(kind, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
			whole, short := excerptPlan(t, kind, true), excerptPlan(t, kind, false)
			for name := range excerptEntries {
				excerpt, _, _ := strings.Cut(name, " of ")
				wanted := strings.HasPrefix(name, "first") && kind != "early sessions" || editedKinds[kind]["window"] == nil || kind == "unlimited"
				if strings.Contains(short.StateLayout.String(), "{"+excerpt+"}") != wanted || strings.Contains(whole.StateLayout.String(), "keeping") {
					t.Fatalf("the excerpt %s is wanted: %v, but the layouts are %s and %s", name, wanted, short.StateLayout, whole.StateLayout)
				}
			}
			for range testseed.Size(4, 40) {
				t.Run("", func(t *testing.T) { tryExcerpts(t, rng, kind, whole, short) })
			}
		})
	}
}

func tryExcerpts(t *testing.T, rng *rand.Rand, kind string, whole, short *operators.Plan) {
	epochs, cut := randomEpochs(rng, 12, kind == "table"), rng.IntN(8)
	want, got := newEditedRun(t, whole, 1<<30).open().withEntries(), newEditedRun(t, whole, 1<<30).open().withEntries()
	edits := map[int][2]*operators.Plan{}
	if editedKinds[kind]["window"] == nil || kind == "unlimited" {
		at := cut + 1 + 2*rng.IntN(2)
		edits[at] = [2]*operators.Plan{editedExcerptPlan(t, kind, true, otherExcerpts), editedExcerptPlan(t, kind, false, otherExcerpts)}
		edits[at+1+rng.IntN(3)] = [2]*operators.Plan{whole, short}
	}
	for second := range epochs {
		if plans, edited := edits[second]; edited {
			whole, short = plans[0], plans[1]
			budget := int64(rng.IntN(2)) << 30
			got, want = got.refreshed(short, budget), want.refreshed(whole, budget)
			if a, b := got.firstElements(), want.firstElements(); !slices.Equal(a, b) {
				t.Fatalf("after the edit before second %d, converted at %d:\n%v\nwant\n%v", second, cut, a, b)
			}
		}
		if second == cut || second == cut+2 { // the second edit reads a layout with excerpts
			budget := int64(rng.IntN(2)) << 30 // the same for both, since it decides how early an expiry applies a waiting row
			got, want = got.converted(short, budget), want.converted(whole, budget)
		}
		a, b := got.play(second, epochs[second:][:1]).firstElements(), want.play(second, epochs[second:][:1]).firstElements()
		if !slices.Equal(a, b) {
			t.Fatalf("after second %d, converted at %d:\n%v\nwant\n%v", second, cut, a, b)
		}
	}
}

// A conversion copies the values of a large group in several pages, and picks after each.
func TestExcerptEditOfLargeGroup(t *testing.T) {
	for _, kind := range []string{"totals", "table"} {
		rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
		epochs := make([]editedEpoch, 1)
		for i := range int64(9000) {
			epochs[0].events = append(epochs[0].events, event{ad: "a", page: int64(1), price: rng.Int64N(20_000), at: i})
		}
		var rows [2][]string
		for i, whole := range []bool{false, true} {
			r := newEditedRun(t, excerptPlan(t, kind, whole), 1<<30).open().withEntries().play(0, epochs)
			rows[i] = r.refreshed(editedExcerptPlan(t, kind, whole, otherExcerpts), 0).firstElements()
		}
		if len(rows[0]) != 1 || !slices.Equal(rows[0], rows[1]) {
			t.Errorf("%s gives %v, want %v", kind, rows[0], rows[1])
		}
	}
}

func TestExcerptEdits(t *testing.T) {
	whole, short := excerptPlan(t, "totals", true), excerptPlan(t, "totals", false)
	forth := operator.CallStateOf(short).EditOf(statelayout.Stored{Layout: whole.StateLayout})
	if len(forth.Added())+len(forth.Removed()) > 0 || forth.ChangesResults() {
		t.Errorf("excerpts add %v, remove %v, and change results: %v", forth.Added(), forth.Removed(), forth.ChangesResults())
	}
	other := operator.CallStateOf(editedExcerptPlan(t, "totals", false, otherExcerpts)).EditOf(statelayout.Stored{Layout: short.StateLayout})
	if len(other.Added())+len(other.Removed()) > 0 {
		t.Errorf("other excerpts of the same lists add %v, and remove %v", other.Added(), other.Removed())
	}
	back := operator.CallStateOf(whole).EditOf(statelayout.Stored{Layout: short.StateLayout})
	if all := operator.CallStateOf(whole).Calls(); len(back.Added()) != len(all) {
		t.Errorf("an excerpt serves a whole list: of %v, only %v are added", all, back.Added())
	}
}

func TestDistinctSumRetractsInfinity(t *testing.T) {
	config := operatortest.Config{"by": []string{"ad", "page"}, "compute": operatortest.Map{{"v", "sum(collect_distinct(share))"}}}
	r := newEditedRun(t, planWithEntries(t, config, true), 1<<30).open().withEntries()
	events := []event{{share: 1.5, at: 1}, {share: 1.5, at: 2}, {share: math.Inf(1), at: 3}, {share: math.Inf(-1), at: 4}}
	for i, step := range []struct {
		epoch editedEpoch
		want  string
	}{
		{editedEpoch{events: events}, "v:NaN"},
		{editedEpoch{retracted: events[2:3]}, "v:-Inf"},
		{editedEpoch{retracted: events[3:]}, "v:1.5"},
	} {
		if got := r.play(i, []editedEpoch{step.epoch}).firstElements(); len(got) != 1 || !strings.Contains(got[0], step.want) {
			t.Errorf("step %d gives %v, want %s", i, got, step.want)
		}
	}
}
