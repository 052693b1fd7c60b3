//go:build unix

package sql

import (
	"fmt"
	"slices"
)

// windowForms has each kind of window over the input %[1]s, and what it means. Sessions are by k.
var windowForms = []string{
	`«tumble(%[1]s, at, INTERVAL '20 seconds')‖(SELECT *, window_start + '20 s' AS window_end
		FROM %[1]s, date_bin('20 s', at, 'epoch') window_start)»`,
	`«TABLE(HOP(TABLE %[1]s, DESCRIPTOR(at), INTERVAL '10' SECOND, INTERVAL '30' SECOND))‖(SELECT *, window_start + '30 s' AS window_end
		FROM %[1]s, date_bin('10 s', at, 'epoch') latest, generate_series(latest - interval '20 s', latest, '10 s') window_start)»`,
	`«cumulate(%[1]s, at, INTERVAL '10 seconds', INTERVAL '30 seconds')‖(SELECT *
		FROM %[1]s, date_bin('30 s', at, 'epoch') window_start, generate_series(window_start, window_start + '30 s', '10 s') window_end
		WHERE at < window_end)»`,
	`«session(%[1]s, at, INTERVAL '12 seconds')‖(SELECT *, min(at) OVER w AS window_start, max(at) OVER w + '12 s' AS window_end
		FROM (SELECT *, count(*) FILTER (WHERE gap > '12 s') OVER (PARTITION BY k ORDER BY at) AS nth
			FROM (SELECT *, at - lag(at) OVER (PARTITION BY k ORDER BY at) AS gap FROM %[1]s) gaps) sessions
		WINDOW w AS (PARTITION BY k, nth))»`,
}

// overTime returns a SELECT that a pipeline computes by event time.
func (g *generator) overTime(out scope) string {
	form := g.pick(windowForms...)
	if g.prompt {
		form = g.pick(windowForms[:2]...)
	}
	from, name, s := g.source()
	switch g.IntN(7) {
	case 0, 1:
		right, other, added := g.source()
		bounds := g.pick("%[2]s.at BETWEEN %[1]s.at{; - INTERVAL '10 seconds'; + INTERVAL '5 seconds'} AND %[1]s.at + INTERVAL '20 seconds'",
			"%[1]s.at {>;>=} %[2]s.at AND %[1]s.at - INTERVAL '15 seconds' {<;<=} %[2]s.at")
		on := fmt.Sprintf("%[1]s.k = %[2]s.k AND "+g.choose(bounds), name, other)
		if g.oneIn(4) {
			return "SELECT " + g.items(out, s) + " FROM " + from + g.choose(" WHERE {;NOT }EXISTS (SELECT 1 FROM ") + right + " WHERE " + on + ")"
		}
		s = slices.Concat(s, added)
		from = " FROM " + from + g.choose(joinKind) + right + " ON " + on + g.where(s)
	case 2:
		from = " FROM " + from + g.where(s)
		results := g.some(s, 1, 2)
		for _, c := range out {
			window := fmt.Sprintf(g.choose(" OVER ({;PARTITION BY %[1]s.k }ORDER BY %[1]s.at{; RANGE INTERVAL '10 seconds' PRECEDING})"), name)
			results = append(results, column{g.aggregate(c.kind, s, true) + window, c.kind})
		}
		s = results
	case 3:
		left, l := g.windowTotals(form)
		right, r := g.windowTotals(form)
		s = slices.Concat(l, r)
		from = fmt.Sprintf(" FROM %s%s%s ON %s = %s AND %s = %s", left, g.choose(joinKind), right, l[:1], r[:1], l[1:2], r[1:2])
		from += g.pick("", " AND "+g.link(l[2:], r[2:]))
	case 4:
		from, s = g.windowTotals(form)
		return g.qualified(out, " FROM "+from, s, g.choose("{rank;row_number}() OVER (PARTITION BY ")+s[:2].String()+g.orderBy(s[2:])+")")
	default:
		from, s = g.windowTotals(form)
		from = " FROM " + from + g.where(s)
	}
	return "SELECT " + g.items(out, s) + from
}

// windowTotals returns a subquery that aggregates by window and k.
func (g *generator) windowTotals(form string) (string, scope) {
	inner, s := g.alias(inputColumns)
	from := fmt.Sprintf(form, "@"+g.pick(inputNames...)) + " " + inner + " WHERE at IS NOT NULL"
	if form != windowForms[3] && g.spend(3) {
		from += " AND " + g.condition(s)
	}
	k := g.kind()
	name, results := g.alias(scope{{"window_start", instant}, {"window_end", instant}, {"n", integer}, {"x", k}, {"k", integer}})
	return fmt.Sprintf("(SELECT window_start, window_end, k, count(*) AS n, %s AS x FROM %s GROUP BY 1, 2, 3) %s", g.aggregate(k, s, false), from, name), results
}

// windowsAfter returns a SELECT that groups any rows by tumble or hop, on any of their times.
func (g *generator) windowsAfter(out scope) string {
	columns := scope{{"at", instant}, {"k", integer}, {"x", g.kind()}}
	from, s := g.from()
	rows := fmt.Sprintf("(SELECT %s AS at, %s AS k, %s AS x%s)", g.expr(instant, s), g.expr(integer, s), g.expr(columns[2].kind, s), from)
	inner, s := g.alias(columns)
	windows := fmt.Sprintf(g.pick(windowForms[:2]...), "(SELECT * FROM "+rows+" r WHERE at IS NOT NULL)«‖ timed»")
	k := g.kind()
	name, results := g.alias(scope{{"window_start", instant}, {"window_end", instant}, {"n", integer}, {"x", k}})
	return fmt.Sprintf("SELECT %s FROM (SELECT window_start, window_end, count(*) AS n, %s AS x FROM %s %s GROUP BY 1, 2) %s",
		g.items(out, results), g.aggregate(k, s, false), windows, inner, name)
}

// lookup joins the stream t with the table u, which is loaded first and does not change.
func (g *generator) lookup(out scope) string {
	left, l := g.alias(inputColumns)
	right, r := g.alias(inputColumns)
	s := slices.Concat(l, r)
	form := g.choose(" FROM @t %s {;LEFT }JOIN @u «FOR SYSTEM_TIME AS OF proctime() ‖»%s ON %[2]s.id = %s")
	return "SELECT " + g.items(out, s) + fmt.Sprintf(form, left, right, pick(g.dice, l.of(integer)...).text) + g.pick("", " AND "+g.condition(s)) + g.where(s)
}
