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
		pattern  = "op: {from: paid, match: {by: [city], within: 6h, steps: {small: amount < 1, large: amount > 5}}}"
	)
	window := func(w string) string { return replacing("tumbling: 6h", w)(counting) }
	lopsided := replacing("6h", "{before: 6h, after: 1h}")(pairs)
	const berlin, kolkata = ", zone: Europe/Berlin", ", zone: Asia/Kolkata"
	shorter := replacing("6h", "1h")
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
		{"a match", pattern, 0, longer, "", "op refused"},
		{"one bound of a join", lopsided, 0, replacing("before: 6h, after: 1h", "before: 1h, after: 2h"), "", "op refused"},
		{"a longer hopping window", hopping, 0, replacing("5d", "6d"), "", "hopping refused"},
		{"a shorter hopping window that begins earlier", window("hopping: {size: 24h, slide: 12h}"), 0, replacing("24h, slide: 12h", "18h, slide: 1h"), "", "op refused"},
		{"a longer hopping window in a zone", window("hopping: {size: 2d, slide: 6h}" + berlin), 0, replacing("2d", "3d"), "", "op refused"},
		{"a longer cumulative window", window("cumulative: {size: 6h, step: 1h}"), 0, longer, "", "op refused"},
		{"another offset", window("tumbling: 6h, offset: 1h"), 0, replacing("offset: 1h", "offset: 0s"), "", "op refused"},
		{"a number of rows", trailing, 0, replacing("last: 6h", "last_rows: 5"), "", "op refused"},
		{"running totals", trailing, 0, replacing("6h", "unlimited"), "", "op refused"},
		{"a shorter session than the windows", counting, 0, replacing("tumbling: 6h", "session: 1h"), "", "op refused"},
		{"microseconds", window("last: 5us"), 0, replacing("5us", "6us"), "", "op refused"},

		{"a shorter window", counting, 0, replacing("6h", "1h"), "", ""},
		{"a longer window that begins where the others end", counting, 0, replacing("6h", "12h"), "", ""},
		{"a shorter session", visits, 0, replacing("1h", "30m"), "", ""},
		{"a shorter dedup", unique, 0, shorter, "", ""},
		{"a shorter join", pairs, 0, shorter, "", ""},
		{"one shorter bound of a join", lopsided, 0, replacing("after: 1h", "after: 0s"), "", ""},
		{"a shorter match", pattern, 0, shorter, "", ""},
		{"a shorter trailing window", trailing, 0, shorter, "", ""},
		{"fewer microseconds", window("last: 5us"), 0, replacing("5us", "4us"), "", ""},
		{"fewer rows", window("last_rows: 50"), 0, replacing("50", "3"), "", ""},
		{"a limit for running totals", window("last: unlimited"), 0, replacing("unlimited", "1h"), "", ""},
		{"a shorter hopping window", hopping, 0, replacing("5d", "3d"), "", ""},
		{"a shorter hopping window in a zone", window("hopping: {size: 3d, slide: 6h}" + berlin), 0, replacing("3d", "2d"), "", ""},
		{"fewer local hours", window("hopping: {size: 6h, slide: 1h}" + kolkata), 0, replacing("6h", "5h"), "", ""},
		{"fewer months", window("hopping: {size: 1y, slide: 1mo}"), 0, replacing("1y", "3mo"), "", ""},
		{"a shorter cumulative window", window("cumulative: {size: 24h, step: 1h}"), 0, replacing("24h", "8h"), "", ""},
		{"another step", window("cumulative: {size: 24h, step: 1h}"), 0, replacing("1h", "2h"), "", ""},
		{"a window within a session's gap", window("session: 13h"), 0, replacing("session: 13h", "tumbling: 24h"), "", ""},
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
