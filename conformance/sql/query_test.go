//go:build unix

package sql

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A query is a text in which «a‖b» is a for Millrace and b for PostgreSQL, and @t names an input.
type query struct {
	text    string
	ordered bool
}

var (
	variant   = regexp.MustCompile(`«([^«»‖]*)‖([^«»‖]*)»`)
	inputName = regexp.MustCompile(`@(\w+)`)
)

// ours returns Millrace's text. In source, $1 is an input's name.
func (q query) ours(source string) string { return q.spell("$1", source) }

func (q query) postgres() string { return q.spell("$2", "$1") }

func (q query) spell(side, source string) string {
	s := inputName.ReplaceAllString(q.text, source)
	for variant.MatchString(s) {
		s = variant.ReplaceAllString(s, side)
	}
	return s
}

// A generator draws one query.
type generator struct {
	dice
	budget  int // of optional constructs. It is often small, so that a fault also shows in a short query
	aliases int
	ctes    []cte

	setup
}

type cte struct {
	name    string
	columns scope
}

// spend reports once in n times that the query gets another construct.
func (g *generator) spend(n int) bool {
	if g.budget == 0 || !g.oneIn(n) {
		return false
	}
	g.budget--
	return true
}

func (g *generator) statement() query {
	g.budget = pick(g.dice, 2, 3, 4, 6, 9, 14, 20)
	out := g.results()
	if g.prompt && g.oneIn(3) {
		return query{g.body(out) + g.orderBy(out) + g.pick("", g.limit()), true}
	}
	return query{text: g.query(out)}
}

// results draws the columns of a query. Some have an input column's name, and another meaning.
func (g *generator) results() (out scope) {
	names := []string{"k", "n", "id", "x", "y", "z"}
	for _, i := range g.Perm(len(names))[:2+g.IntN(3)] {
		out = append(out, column{names[i], g.kind()})
	}
	out[0].kind = integer
	return out
}

func (g *generator) alias(columns scope) (name string, s scope) {
	g.aliases++
	name = fmt.Sprint("r", g.aliases)
	for _, c := range columns {
		s = append(s, column{name + "." + c.text, c.kind})
	}
	return name, s
}

// some returns from least to most different columns, if there are so many.
func (g *generator) some(s scope, least, most int) (some scope) {
	for _, i := range g.Perm(len(s))[:min(len(s), least+g.IntN(most-least+1))] {
		some = append(some, s[i])
	}
	return some
}

// query returns a query with the columns out.
func (g *generator) query(out scope) string {
	var q string
	if g.spend(8) {
		name, _ := g.alias(nil)
		columns := g.results()
		q = "WITH " + name + " AS (" + g.query(columns) + ") "
		g.ctes = append(g.ctes, cte{name, columns})
		defer func() { g.ctes = g.ctes[:len(g.ctes)-1] }()
	}
	switch {
	case g.spend(9):
		return q + g.body(out) + g.orderBy(out) + g.limit()
	case g.spend(30):
		return q + g.body(out) + g.orderBy(out[:1]) + g.choose("{; OFFSET 0} FETCH FIRST {1;3} ROWS WITH TIES")
	case g.spend(25):
		from, s := g.from()
		return q + "SELECT DISTINCT ON (" + out[0].text + ") " + g.items(out, s) + from + g.orderBy(out)
	case g.spend(25):
		from, s := g.from()
		s = g.some(s, 2, 4)
		return q + "SELECT " + g.items(out, s) + from + g.orderBy(s) + g.limit()
	}
	return q + g.body(out)
}

func (g *generator) orderBy(keys scope) string {
	var terms []string
	for _, c := range keys {
		terms = append(terms, c.text+g.choose("{; DESC}{;;; NULLS FIRST; NULLS LAST}"))
	}
	return " ORDER BY " + strings.Join(terms, ", ")
}

func (g *generator) limit() string {
	return g.choose(g.pick(" LIMIT {1;2;5}", " LIMIT {0;1;3;4;20000}{; OFFSET 1}", " OFFSET 2{; ROWS FETCH NEXT 3 ROWS ONLY}"))
}

func (g *generator) body(out scope) string {
	switch {
	case g.spend(8):
		right := slices.Clone(out)
		for i, c := range right {
			if (c.kind == decimal || c.kind == float) && g.oneIn(2) {
				right[i].kind = integer
			}
		}
		return g.body(out) + g.choose(" {UNION;UNION ALL;UNION ALL;INTERSECT;EXCEPT} (") + g.query(right) + ")"
	case (g.shapes[0] == timed || g.prompt && g.oneIn(6)) && g.spend(2):
		return g.overTime(out)
	case g.spend(15):
		return g.windowsAfter(out)
	case g.shapes[0] == stream && g.shapes[1] == table && g.spend(10):
		return g.lookup(out)
	case g.spend(20):
		name, s := g.alias(out)
		return "SELECT " + g.pick("*", name+".*") + " FROM (" + g.query(out) + ") " + name + " WHERE " + g.predicate(s)
	case g.spend(40):
		return "SELECT " + g.items(out, scope{{"1", integer}})
	}
	grouped, windowed := g.spend(3), g.spend(5)
	from, s := g.from()
	from += g.where(s)
	if grouped {
		from, s = g.group(from, s, out)
	}
	if windowed {
		return g.windowed(out, from, s)
	}
	return g.choose("SELECT {;;;;;DISTINCT }") + g.items(out, s) + from
}

func (g *generator) items(out, s scope) string {
	var items []string
	for _, c := range out {
		items = append(items, g.value(c.kind, s)+" AS "+c.text)
	}
	return strings.Join(items, ", ")
}

func (g *generator) where(s scope) string {
	if !g.oneIn(3) {
		return ""
	}
	return " WHERE " + g.predicate(s)
}

// group adds GROUP BY and HAVING, and returns what the select list can then read.
func (g *generator) group(from string, s, out scope) (string, scope) {
	keys := g.some(s, 0, 2)
	if g.spend(5) {
		c := pick(g.dice, s...)
		keys = append(keys, column{g.choose("{coalesce;nullif}(") + c.text + ", " + g.expr(c.kind, s) + ")", c.kind})
	}
	results := slices.Clone(keys)
	switch {
	case len(keys) == 0:
	case g.spend(4):
		form := g.pick("ROLLUP (%[1]s)", "CUBE (%[1]s)", "GROUPING SETS ((%s), (%s), ())", "%[2]s, ROLLUP (%[1]s)")
		from += " GROUP BY " + fmt.Sprintf(form, keys, keys[:1])
		results = append(results, column{"grouping(" + keys.String() + ")", integer})
	default:
		from += " GROUP BY " + keys.String()
	}
	for _, c := range out {
		results = append(results, column{g.aggregate(c.kind, s, false), c.kind})
	}
	if g.spend(4) {
		from += " HAVING " + g.predicate(results)
	}
	return from, results
}

// windowed returns a SELECT with window functions. It reads only the columns that its total order has, and one call at
// most uses that order, so it does not matter which of two equal rows comes first.
func (g *generator) windowed(out scope, from string, s scope) string {
	s = g.some(s, 2, 4)
	partition := g.pick("", "PARTITION BY "+pick(g.dice, s...).text)
	total, partial := partition+g.orderBy(s), partition+g.orderBy(s[:1])
	if g.oneIn(3) {
		rank := g.pick("row_number() OVER ("+total+")", g.choose("{rank;rank;dense_rank}() OVER (")+partial+")")
		return g.qualified(out, from, s, rank)
	}
	const bounds = " BETWEEN {UNBOUNDED PRECEDING;2 PRECEDING;1 PRECEDING} AND {1 PRECEDING;CURRENT ROW;1 FOLLOWING;UNBOUNDED FOLLOWING}"
	items, byRow := []string{}, g.IntN(len(out))
	for i, c := range out {
		call, window := g.aggregate(c.kind, s, true), g.pick(partition, "w", "w GROUPS"+g.choose(bounds))
		switch {
		case i == byRow:
			call = g.pick(call, g.fill(g.pick("{lag;lead}(#x{;, 2;, 1, #x})", "{first_value(#x);last_value(#x);nth_value(#x, 2)}"), c.kind, s))
			window = total + g.choose(g.pick("", " ROWS"+bounds))
			if c.kind == integer && g.oneIn(3) {
				call = g.pick("row_number()", "ntile(3)")
			}
		case g.oneIn(2):
			items = append(items, g.expr(c.kind, s)+" AS "+c.text)
			continue
		case c.kind == integer && g.oneIn(3):
			call = g.pick("rank()", "dense_rank()")
		case c.kind == quotient && g.oneIn(2):
			call = g.pick("percent_rank()", "cume_dist()")
		case s[0].kind == integer || s[0].kind == decimal:
			window = g.pick(window, "w RANGE"+g.choose(bounds))
		case s[0].kind == instant || s[0].kind == date:
			window = g.pick(window, g.choose("w RANGE INTERVAL '{10 seconds;1 day;1 month}' PRECEDING"))
		}
		items = append(items, call+" OVER ("+window+") AS "+c.text)
	}
	return "SELECT " + strings.Join(items, ", ") + from + " WINDOW w AS (" + partial + ")"
}

// qualified returns a SELECT that is filtered by a rank.
func (g *generator) qualified(out scope, from string, s scope, rank string) string {
	items, test := g.items(out, append(slices.Clone(s), column{rank, integer})), g.choose(" {= 1;= 1;<= 2;< 3;= 2;> 1;BETWEEN 2 AND 3}")
	nested := fmt.Sprintf("SELECT %s FROM (SELECT %s, %s AS place%s) ranked WHERE place%s", out, items, rank, from, test)
	return g.pick(nested, "«SELECT "+items+from+" QUALIFY "+rank+test+"‖"+nested+"»")
}

const joinKind = " {;;LEFT ;LEFT ;RIGHT ;FULL }JOIN "

func (g *generator) from() (string, scope) {
	from, s := g.joins()
	return " FROM " + from, s
}

func (g *generator) joins() (string, scope) {
	from, s := g.table()
	for n := 0; n < 2 && g.spend(3); n++ {
		right, added := g.table()
		if g.oneIn(10) {
			from += " CROSS JOIN " + right
		} else {
			from += g.choose(joinKind) + right + " ON " + g.link(s, added)
		}
		s = slices.Concat(s, added)
	}
	return from, s
}

func (g *generator) source() (from, alias string, s scope) {
	alias, s = g.alias(inputColumns)
	return "@" + g.pick(inputNames...) + " " + alias, alias, s
}

func (g *generator) table() (string, scope) {
	switch {
	case len(g.ctes) > 0 && !g.oneIn(3):
		c := pick(g.dice, g.ctes...)
		name, s := g.alias(c.columns)
		return c.name + " " + name, s
	case g.spend(4):
		out := g.results()
		name, s := g.alias(out)
		return "(" + g.query(out) + ") " + name, s
	case g.spend(10):
		out := g.results()
		name, s := g.alias(out)
		return "(" + g.special(out) + ") " + name, s
	case g.spend(30):
		name, s := g.alias(scope{{"k", integer}, {"s", text}})
		return "(VALUES (1, 'a'), (1, 'a'), (NULL, 'B'), (2, NULL)) " + name + " (k, s)", s
	case g.spend(40):
		name, s := g.alias(scope{{"n", integer}})
		return g.choose("generate_series({0, 3;3, 0, -2;1, 0}) ") + name + " (n)", s
	}
	from, alias, s := g.source()
	switch {
	case g.spend(25):
		name, added := g.alias(scope{{"e", integer}, {"i", integer}})
		join := g.pick("(%s CROSS JOIN %s)", "(%s LEFT JOIN LATERAL %s ON true)")
		return fmt.Sprintf(join, from, "unnest("+alias+".l) WITH ORDINALITY "+name+" (e, i)"), slices.Concat(s, added)
	case g.spend(25):
		right, added := g.table()
		return "(" + from + g.choose(joinKind) + right + " ON " + g.link(s, added) + ")", slices.Concat(s, added)
	}
	return from, s
}

// special returns a SELECT with a construct that does not combine freely: USING, commas, or keys from the select list.
func (g *generator) special(out scope) string {
	left, _, l := g.source()
	right, _, r := g.source()
	s := slices.Concat(l, r)
	switch g.IntN(3) {
	case 0:
		keys := g.some(inputColumns[:4], 1, 2)
		s = slices.Concat(s, keys, keys, keys)
		return "SELECT " + g.items(out, s) + " FROM " + left + g.choose(joinKind) + right + " USING (" + keys.String() + ")" + g.where(s)
	case 1:
		last, added := g.table()
		return fmt.Sprintf("SELECT %s FROM %s, %s, %s WHERE %s AND %s", g.items(out, s), left, right, last, g.link(l, added), g.link(added, r))
	}
	items := []string{pick(g.dice, l.of(integer)...).text + g.pick("", " % 2") + " AS " + out[0].text}
	for _, c := range out[1:] {
		items = append(items, g.aggregate(c.kind, l, false)+" AS "+c.text)
	}
	return "SELECT " + strings.Join(items, ", ") + " FROM " + left + g.choose(" GROUP BY «{ALL;1}‖1»")
}
