package aggregate

import (
	"errors"
	"fmt"
	"maps"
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

// editedKinds has a configuration for each way to keep state.
var editedKinds = map[string]operatortest.Config{
	"totals":         {},
	"table":          {},
	"expire":         {"expire": "1500ms"},
	"tumbling":       {"window": operatortest.Config{"tumbling": "2s"}},
	"early":          {"window": operatortest.Config{"tumbling": "2s"}, "emit": onChange},
	"fill":           {"window": operatortest.Config{"tumbling": "1s"}, "fill": operatortest.Config{"with": "previous", "for": "3s"}},
	"hopping":        {"window": operatortest.Config{"hopping": operatortest.Config{"size": "3s", "slide": "1s"}}},
	"cumulative":     {"window": operatortest.Config{"cumulative": operatortest.Config{"size": "4s", "step": "1s"}}},
	"sessions":       {"window": operatortest.Config{"session": "700ms"}},
	"early sessions": {"window": operatortest.Config{"session": "700ms"}, "emit": onChange},
	"last":           {"window": operatortest.Config{"last": "2s", "next": "1s"}},
	"last_rows":      {"window": operatortest.Config{"last_rows": 4}},
	"unlimited":      {"window": operatortest.Config{"last": "unlimited"}},
}

// spellings has calls by column name, each in some ways to write it.
var spellings = map[string][]string{
	"n":      {"count()", "count( )"},
	"oks":    {"count() where ok", "count() where (ok)"},
	"total":  {"sum(price)", "sum((price))"},
	"ratio":  {"sum(1000 % (int(seen) + 7))", "sum(1000%(int(seen)+7))"},
	"mean":   {"avg(share)"},
	"least":  {`min(ad ?? "a, b: c")`, `min(ad ?? 'a, b: c')`},
	"most":   {"max(ok ? price : 0)", "max((ok) ? price : 0)"},
	"middle": {"median(price)", "p50(price)", "percentile((price), 50)"},
	"spread": {"stddev(share)"},
	"about":  {"count_distinct(share)"},
	"prices": {"count_distinct(price)", "count_distinct((price))"},
	"good":   {"count_distinct(price) where ok", "count_distinct((price)) where ok"},
	"bad":    {"count_distinct(price) where !ok", "count_distinct((price)) where not ok"},
	"latest": {"max_by(price, seen)"},
	"before": {"previous(price)", "previous(price, 1)"},
	"after":  {"next(price + 1)", "next(price+1, 1)"},
	"second": {"next(share, 2)"},
}

// randomCompute returns some calls that suit a kind, in a random order and spelling.
func randomCompute(rng *rand.Rand, kind string) (compute operatortest.Map) {
	names := slices.Sorted(maps.Keys(spellings))
	rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for _, name := range names {
		text := spellings[name][rng.IntN(len(spellings[name]))]
		switch {
		case name == "before" && kind != "last" && kind != "last_rows" && kind != "unlimited":
		case strings.HasPrefix(text, "next") && kind != "last":
		case rng.IntN(3) > 0 || len(compute) == 0:
			compute = append(compute, [2]string{name, text})
		}
	}
	return compute
}

// editedPlan plans a kind of aggregate.
func editedPlan(t *testing.T, kind string, compute operatortest.Map, late operator.LateCalls) *operators.Plan {
	config := maps.Clone(editedKinds[kind])
	config["by"], config["compute"] = []string{"ad", "page"}, compute
	if kind == "last" && !slices.ContainsFunc(compute, func(e [2]string) bool { return strings.HasPrefix(e[1], "next") }) {
		config["window"] = operatortest.Config{"last": "2s"}
	}
	withLate := *aggregateSpec
	withLate.Plan = func(in operators.PlanInput) (*operators.Plan, error) {
		late.AddTo(in.Config)
		return aggregateSpec.Plan(in)
	}
	c := operatortest.Case{Spec: &withLate, Schema: operatortest.Schema(t, eventSchema), Config: config}
	if kind == "table" {
		c.Table = &operators.Table{Key: []string{"seen"}}
	}
	return c.Plan(t)
}

// editedRun keeps the results of a run by their key, and checks that retractions match them.
type editedRun struct {
	*steppedRun
	results map[string]map[string]string
}

func newEditedRun(t *testing.T, plan *operators.Plan, budget int64) *editedRun {
	return &editedRun{newUnstartedRun(t, plan, budget), map[string]map[string]string{}}
}

// open starts an instance that needs only the operator's own columns, and seen to identify a row.
func (r *editedRun) open() *editedRun {
	var err error
	r.op, err = r.plan.New()
	r.fail(err)
	r.fail(r.op.Open(&operators.Context{State: r.task.View("op"), Wanted: &[][]string{r.wanted()}}))
	return r
}

func (r *editedRun) wanted() []string {
	if r.plan.Through == nil {
		return r.plan.Columns[0]
	}
	return append(slices.Clone(r.plan.Columns[0]), "seen")
}

func (r *editedRun) Emit(b *columnar.Batch) error {
	for i := range b.Selected() {
		key, row := "", map[string]string{}
		for j, c := range b.Schema.Columns {
			text := strings.Clone(b.Cols[j].ValueStr(int(i)))
			if b.Cols[j].IsNull(int(i)) && !c.Type.Nullable && spellings[c.Name] != nil {
				r.t.Errorf("%s is null, but has type %s", c.Name, c.Type)
			}
			if slices.Contains([]string{"ad", "page", "seen", windowStart, windowEnd}, c.Name) {
				key += text + " "
			}
			if row[c.Name] = text; c.Name == windowStart || c.Name == "seen" {
				row["begins"] = fmt.Sprint(columnar.Int64s(b.Cols[j])[i] / 1e6)
			}
		}
		if b.Back == nil || !b.Back[i] {
			r.results[key] = row
			continue
		}
		if !maps.Equal(r.results[key], row) {
			r.t.Errorf("%v is retracted, but %v was emitted", row, r.results[key])
		}
		delete(r.results, key)
	}
	return nil
}

func (r *editedRun) RowError(_ *columnar.Batch, _ int32, cause error) { r.t.Error(cause) }

// editedEpoch is the input of one second, and the events that a table retracts in it.
type editedEpoch struct{ events, retracted []event }

// play processes epochs, of which the first is that of a second. The watermark follows a second behind.
func (r *editedRun) play(first int, epochs []editedEpoch) *editedRun {
	for i, e := range epochs {
		if all := slices.Concat(e.events, e.retracted); len(all) > 0 {
			b := r.batch(all)
			for j := range all {
				if e.retracted != nil {
					b.Back = append(b.Back, j >= len(e.events))
				}
			}
			for j, c := range b.Schema.Columns {
				if !slices.Contains(r.wanted(), c.Name) {
					b.Cols[j] = nil
				}
			}
			r.fail(r.op.Process(0, b, r))
		}
		r.reach(int64(first+i) * 1e6)
	}
	return r
}

func (r *editedRun) reach(watermark int64) *editedRun {
	for err := operators.ErrUnfinished; err != nil; {
		if err = r.op.Watermark(watermark, r); !errors.Is(err, operators.ErrUnfinished) {
			r.fail(err)
		}
		r.fail(r.op.(operators.EpochFlusher).FlushEpoch(r))
		r.task.Commit()
		r.fail(r.task.Evict())
	}
	return r
}

// edited returns a run of another plan on converted state. Like a refreshed sink, it has the table's present rows.
func (r *editedRun) edited(plan *operators.Plan, budget int64, replay *editedRun, since int64) *editedRun {
	edit := operator.CallStateOf(plan).EditOf(statelayout.Stored{Version: r.plan.StateVersion, Layout: r.plan.StateLayout})
	if edit == nil {
		r.t.Fatalf("no edit leads from %s to %s", r.plan.StateLayout, plan.StateLayout)
	}
	next := newEditedRun(r.t, plan, budget)
	c := operator.Conversion{From: r.task.View("op"), To: next.task.View("op"), Since: since, SameRows: true, Step: func() error {
		next.task.Commit()
		return errors.Join(next.task.Evict(), r.task.Evict())
	}}
	if r.op != nil {
		r.fail(r.op.Close())
	}
	if replay != nil {
		r.fail(replay.op.Close())
		c.Replay = replay.task.View("op")
	}
	_, err := edit.Convert(c)
	r.fail(err)
	if next.open(); plan.Table == nil {
		return next
	}
	reader := next.op.(operators.KeyReader)
	for _, p := range next.task.Partitions() {
		keys, err := reader.ListKeys(p, nil, verb.ResultBatch)
		r.fail(err)
		for _, key := range keys {
			r.fail(reader.ReadKey(p, key, next))
		}
	}
	return next
}

func randomEpochs(rng *rand.Rand, n int, table bool) []editedEpoch {
	epochs := make([]editedEpoch, n)
	var live []event
	for second := range epochs {
		e := &epochs[second]
		for i := range rng.Int64N(14) {
			pick := func(values ...any) any { return values[rng.IntN(len(values))] }
			at := int64(second)*1e6 + rng.Int64N(10_000)*100 + i
			e.events = append(e.events, event{ad: pick("a", nil, "a key that is longer than sixteen bytes"), page: pick(int64(1), int64(second/3)),
				price: pick(rng.Int64N(6), rng.Int64N(6), nil), share: pick(0.1, 2.5, float64(second), nil), at: at})
		}
		if table {
			rng.Shuffle(len(live), func(i, j int) { live[i], live[j] = live[j], live[i] })
			n := rng.IntN(len(live)/2 + 1)
			e.retracted, live = append([]event{}, live[:n]...), append(live[n:], e.events...)
		}
	}
	return epochs
}

// TestEditedColumns edits the calls at a random time, when a random part of the input is gone, and compares the
// results from then on with those of the new calls over all input, and over what was left.
func TestEditedColumns(t *testing.T) {
	for _, kind := range slices.Sorted(maps.Keys(editedKinds)) {
		t.Run(kind, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
			for range testseed.Size(3, 30) {
				t.Run("", func(t *testing.T) { tryEdit(t, rng, kind) })
			}
		})
	}
}

func tryEdit(t *testing.T, rng *rand.Rand, kind string) {
	const seconds = 14
	budget := func() int64 { return int64(rng.IntN(2)) << 30 }
	epochs, cut := randomEpochs(rng, seconds, kind == "table"), 1+rng.IntN(8)
	gone := max(0, cut-rng.IntN(6))
	if kind == "table" { // a replay gives all rows that are retracted later
		gone = 0
	}
	before, after := editedPlan(t, kind, randomCompute(rng, kind), nil), randomCompute(rng, kind)
	plain := editedPlan(t, kind, after, nil)
	added := operator.CallStateOf(plain).EditOf(statelayout.Stored{Layout: before.StateLayout}).Added()
	planWith := func(rule operator.LateRule) *operators.Plan {
		late := operator.LateCalls{}
		for _, k := range added {
			late[k.ID] = rule
			if slices.Contains(before.Output.Names(), k.Entries[0]) {
				t.Errorf("%s counts as added in %s", k.ID, before.StateLayout)
			}
		}
		return editedPlan(t, kind, after, late)
	}
	rule := []operator.LateRule{operator.Masked, operator.Accepted}[rng.IntN(2)]
	t.Logf("from %s to %s after %d seconds, of which %d are gone", before.StateLayout, planWith(rule).StateLayout, cut, gone)

	replay := newEditedRun(t, planWith(rule), budget()).open().play(gone, epochs[gone:cut]).reach(int64(cut-1) * 1e6)
	got := newEditedRun(t, before, budget()).open().play(0, epochs[:cut]).edited(planWith(rule), budget(), replay, int64(gone)*1e6)
	if again := rng.IntN(3); again > 0 && rule == operator.Masked {
		slices.Reverse(after)
		if again == 2 {
			rule = operator.Accepted
		}
		got = got.edited(planWith(rule), budget(), nil, 0)
	}
	got.play(cut, epochs[cut:]).reach(columnar.MaxTime)

	all := newEditedRun(t, plain, 1<<30).open().play(0, epochs).reach(columnar.MaxTime)
	left := newEditedRun(t, plain, 1<<30).open().play(gone, epochs[gone:]).reach(columnar.MaxTime)
	old := newEditedRun(t, before, 1<<30).open().play(0, epochs[:cut])
	for key := range all.results {
		if got.results[key] == nil && (old.results[key] == nil || plain.Table != nil && old.results[key][finalColumn] != "true") {
			t.Errorf("%s has no result", key)
		}
	}
	for key, row := range got.results {
		var begins int
		fmt.Sscan(row["begins"], &begins)
		for _, e := range after {
			name := e[0]
			value, want := row[name], all.results[key][name]
			isAdded := slices.ContainsFunc(added, func(k operator.Call) bool { return k.Entries[0] == name })
			switch neighbor := name == "before" || name == "after" || name == "second"; {
			case value == want:
			case !isAdded || isComplete(kind, begins, gone, cut):
				t.Errorf("%s of %s is %s, want %s", name, key, value, want)
			case value == "(null)" && (rule == operator.Masked || neighbor):
			case rule == operator.Masked:
				t.Errorf("%s of %s is %s, want %s or null", name, key, value, want)
			case slices.Contains([]string{"totals", "tumbling", "early", "hopping", "cumulative"}, kind) && left.results[key] != nil && value != left.results[key][name]:
				t.Errorf("%s of %s is %s, want %s for the rows that were left", name, key, value, left.results[key][name])
			}
		}
	}
}

// isComplete reports whether an added call must have its value in a result that begins in some second.
func isComplete(kind string, begins, gone, cut int) bool {
	switch kind {
	case "totals", "table":
		return gone == 0
	case "tumbling", "early", "hopping", "cumulative":
		return begins >= gone+1
	case "sessions", "early sessions":
		return begins >= cut
	case "last":
		return begins >= cut+2
	}
	return false
}

// With consent, the distinct values of a long session are those of the replay, whose session began later.
func TestAcceptedSessionKeepsCarriedElements(t *testing.T) {
	var epochs []editedEpoch
	for second := range int64(9) {
		epochs = append(epochs, editedEpoch{events: []event{{at: second * 1e6, price: second % 6}, {at: second*1e6 + 5e5, price: int64(0)}}})
	}
	for _, kind := range []string{"sessions", "early sessions"} {
		plan := editedPlan(t, kind, operatortest.Map{{"prices", "count_distinct(price)"}, {"n", "count()"}}, operator.LateCalls{"count_distinct(price: int64)": operator.Accepted})
		replay := newEditedRun(t, plan, 1<<30).open().play(4, epochs[4:8])
		got := newEditedRun(t, editedPlan(t, kind, operatortest.Map{{"n", "count()"}}, nil), 1<<30).open().play(0, epochs[:8]).edited(plan, 1<<30, replay, 4e6)
		rows := slices.Collect(maps.Values(got.play(8, epochs[8:]).reach(columnar.MaxTime).results))
		if len(rows) != 1 || rows[0]["n"] != "18" || rows[0]["prices"] != "5" {
			t.Errorf("%s: %v, want 18 rows with the prices 4, 5, 0, 1 and 2", kind, rows)
		}
	}
}

// A key that expires and returns has lost its mask, unless a row that is older than the call has waited for it.
func TestMaskGoesWithExpiredKey(t *testing.T) {
	plan := editedPlan(t, "expire", operatortest.Map{{"n", "count()"}, {"total", "sum(price)"}}, operator.LateCalls{"sum(price: int64)": operator.Masked})
	at := func(page, second int64) event { return event{page: page, at: second * 1e6, price: int64(5)} }
	old := newEditedRun(t, editedPlan(t, "expire", operatortest.Map{{"n", "count()"}}, nil), 1<<30).open()
	old.play(0, []editedEpoch{{events: []event{at(1, 0), at(2, 4)}}})
	got := old.edited(plan, 1<<30, nil, columnar.MaxTime).play(1, []editedEpoch{{}, {}, {}, {events: []event{at(1, 4), at(2, 4)}}}).reach(5e6)
	if a, b := got.results["(null) 1 "], got.results["(null) 2 "]; a["n"] != "1" || a["total"] != "5" || b["n"] != "2" || b["total"] != "(null)" {
		t.Errorf("the key that has returned is %v, and the one with an older row %v", a, b)
	}
}

// convertTo continues on a converted copy of the state, which has version 1 of a layout.
func (r *slidingRun) convertTo(plan *operators.Plan, layout statelayout.Layout) {
	m, to := merger{t: r.t}, r.task.View("edited")
	m.fail(r.op.Close())
	r.task.Commit()
	edit := operator.CallStateOf(plan).EditOf(statelayout.Stored{Version: 1, Layout: layout})
	_, err := edit.Convert(operator.Conversion{From: r.view, To: to, Step: func() error { r.task.Commit(); return nil }})
	m.fail(err)
	r.view.Clear()
	r.view = to
	r.start(plan)
}

// TestEditOfVersion1 edits the calls of a window whose emitted row is stored, and of a session whose elements are in its pane.
func TestEditOfVersion1(t *testing.T) {
	m := merger{t: t, schema: operatortest.Schema(t, eventSchema)}
	early := windowPlan(t, operatortest.Config{"tumbling": "1s"}, onChange, operatortest.Map{{"n", "sum((price))"}})
	r, table := newSlidingRun(t, earlyPlan(t)), &editedRun{&steppedRun{merger: m}, map[string]map[string]string{}}
	r.restore("testdata/early-version1.txt", earlyPlan(t))
	r.convertTo(early, earlyPlan(t).StateLayout)
	for _, p := range r.view.Partitions() {
		keys, err := r.op.(operators.KeyReader).ListKeys(p, nil, 1)
		for _, key := range keys {
			err = r.op.(operators.KeyReader).ReadKey(p, key, table)
		}
		m.fail(err)
	}
	r.process(m.batch([]event{{ad: "a", price: int64(2), at: 1}}))
	m.fail(r.op.Watermark(1e6, table))
	if rows := slices.Collect(maps.Values(table.results)); len(rows) != 1 || rows[0]["n"] != "4" || rows[0][finalColumn] != "true" {
		t.Errorf("%v, want a final sum of 4", rows)
	}
	r.end()

	s := newSessionRun(t, "on_close")
	s.restore("testdata/session-version1.txt", s.plan)
	s.convertTo(windowPlan(t, operatortest.Config{"session": "10us"}, "on_close", operatortest.Map{{"n", "count_distinct((price))"}, {"again", "count_distinct(price)"}}), s.plan.StateLayout)
	s.visit(50, 120, 60)
	s.finish(0, 12)
}
