package upgrade

import "testing"

// A user changed windows of six hours to days just after the last window had closed. The state was empty, so the run asked
// for no flag, and the first day lacked its earlier rows without any loss.
func TestEmptyStateDoesNotFitALongerWindow(t *testing.T) {
	const (
		counting = "op: {from: paid, aggregate: {by: [city], window: {tumbling: 6h}, compute: {n: count()}}}"
		ranking  = "op: {from: paid, top: {rows: 1, by: [city], window: {tumbling: 6h}, order: amount desc}}"
		trailing = "op: {from: paid, aggregate: {by: [city], window: {last: 6h}, compute: {n: count()}}}"
		unique   = "op: {from: paid, dedup: {by: [city], within: 6h}}"
		pairs    = "op: {from: {left: paid, right: orders}, join: {on: [city], within: 6h, prefix: r_}}"
	)
	longer := replacing("6h", "24h")
	for _, test := range []struct {
		name, operator string
		trim           int64
		edit           edit
		flags, want    string
	}{
		{"a longer window", counting, 0, longer, "", "op refused"},
		{"rebuilt", counting, 0, longer, "rebuild=op", "op rebuilt"},
		{"with a gap", counting, 60, longer, "rebuild=op", "op refused"},
		{"with consent", counting, 60, longer, "rebuild=op accept", "op rebuilt! with a loss since 03-02"},
		{"dropped", counting, 0, longer, "drop=op", "op lost! with a loss since 03-02"},
		{"a total", counting, 0, replacing("window: {tumbling: 6h}, ", ""), "", "op refused"},
		{"a session", counting, 0, replacing("tumbling", "session"), "", "op refused"},
		{"a hopping window", counting, 0, replacing("tumbling: 6h", "hopping: {size: 12h, slide: 6h}"), "", "op refused"},
		{"a ranking", ranking, 0, longer, "", "op refused"},
		{"a trailing window", trailing, 0, longer, "", "op refused"},
		{"a dedup", unique, 0, longer, "", "op refused"},
		{"a join", pairs, 0, longer, "", "op refused"},
		{"a longer session", visits, 0, replacing("1h", "2h"), "", "visits refused"},

		{"a shorter window", counting, 0, replacing("6h", "1h"), "", ""},
		{"a longer window that begins where the others end", counting, 0, replacing("6h", "12h"), "", ""},
		{"another key", hopping, 0, newKey, "", ""},
		{"another key of sessions", visits, 0, newKey, "", ""},
		{"another key of a dedup", unique, 0, newKey, "", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			l, file := newLife(t), fileOf(test.operator)
			l.run(file)
			for _, s := range l.stored {
				clear(s.keys)
			}
			l.trimmed["orders"] = test.trim
			p := l.planner(test.edit(file), test.flags)
			found, err := p.planAll(t.Context())
			l.must(err)
			if got := describeFates(l, p, found); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
