//go:build unix

package sql

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A kind is a type, by the letter that stands for an expression of it in a form.
type kind string

const (
	integer  kind = "i"
	text     kind = "s"
	decimal  kind = "d"
	float    kind = "f"
	boolean  kind = "b"
	date     kind = "y"
	instant  kind = "t"
	quotient kind = "q" // inexact, so nothing computes with it
)

// A column is a name or an expression.
type column struct {
	text string
	kind kind
}

type scope []column

func (s scope) of(k kind) scope {
	return slices.DeleteFunc(slices.Clone(s), func(c column) bool { return c.kind != k })
}

func (s scope) texts() (texts []string) {
	for _, c := range s {
		texts = append(texts, c.text)
	}
	return texts
}

func (s scope) String() string { return strings.Join(s.texts(), ", ") }

// In a form, #i is an integer, #x has the form's own kind, all #a have one random kind, and {a;b} is a choice.
var (
	hole   = regexp.MustCompile(`#[a-z]`)
	choice = regexp.MustCompile(`\{[^{}]*\}`)
)

const comparison = "{=;=;<>;<;<=;>;>=}"

var literals = map[kind]string{
	integer: "{0;1;1;2;3;(-1);NULL::int}", text: "{'a';'ab';'';'B'}«‖::text»", decimal: "{0.1;2.50;1.0}", float: "{0.5;2}::float8",
	boolean: "{true;true;false;NULL::boolean}", date: "DATE '2024-02-29'", instant: "TIMESTAMPTZ '2024-03-01 00:00:00+00'", quotient: "0.5::float8",
}

var anyForms = []string{
	"coalesce(#x, #x)", "nullif(#x, #x)", "CASE WHEN #b THEN #x {;ELSE #x ;ELSE NULL ;WHEN #b THEN #x }END", "CASE #a WHEN #a THEN #x ELSE #x END",
	"{greatest;least}(#x, #x)",
}

var forms = map[kind][]string{
	integer: {
		"(#i {+;-;*} #i)", "(#i - #i * #i)", "(#i {/;%} «‖nullif(»#i«‖, 0)»)", "(- #i)", "abs(#i)", "length(#s)", "position(#s IN #s)",
		"CAST({#d;#f;#b} AS int)", "extract({year;month;day;dow;quarter} FROM {#y;#t})::int", "(#y - #y)", "«TRY_‖»CAST(#i::text AS int)",
	},
	text: {
		"(#s || {#s;#i})", "concat(#s, {#s;#i})", "trim(#s)", "lower(#s)", "substring(#s FROM #i«‖::int»{; FOR 2})", "{left;right}(#s, #i«‖::int»)",
		"replace(#s, #s, 'x')", "{#i;#y;#b}::text", "split_part(#s, ' ', {1;2})", "lpad(#s, 3, '*')", "to_char(#t, 'YYYY-MM-DD HH24')",
	},
	decimal: {"(#d {+;-} {#d;#i})", "(#d * {#i;0.5})", "round(#d{;, 1})", "{abs;floor;ceil}(#d)", "#i::numeric(12, 2)", "coalesce(#d, #i)"},
	float:   {"(#f {+;-;*} {#f;#i})", "(#f / 2)", "{abs;floor}(#f)", "#i::float8"},
	boolean: {
		"(#a " + comparison + " #a)", "(#i " + comparison + " {#i;#i;#d;#f})", "(#b {AND;OR;OR} #b)", "(NOT #b OR #b AND #b)", "(NOT #b)",
		"(#a IS {;NOT }NULL)", "(#a IS {;NOT }DISTINCT FROM #a)", "(#b IS {;NOT }{TRUE;FALSE})", "(#a {;NOT }BETWEEN #a AND #a)",
		"(#i {;NOT }IN (1, {2;0, 3;NULL;#i}))", "(#s {;NOT }{LIKE;ILIKE} {'a%';'_';'%b%';#s})", "(#s {~;!~} '^a')",
		"((#i, #a) " + comparison + " (#i, #a))", "(#i " + comparison + " {ANY;ALL} (ARRAY[1, 2]))", "({#y;#t} " + comparison + " '2024-03-01')",
	},
	date:     {"(#y {+;-} #i«‖::int»)", "#t::date", "(#y + INTERVAL '1 {month;year}')::date"},
	instant:  {"(#t {+;-} INTERVAL {'10 seconds';'1' DAY;'1 month'})", "date_trunc('{minute;day;week;month}', #t)", "#y::timestamptz"},
	quotient: {"(#f / 3)"},
}

// aggregates can take FILTER and OVER.
var aggregates = map[kind][]string{
	integer: {"count(*)", "count(#a)", "sum(#i::int)", "{min;max}(#i)"}, decimal: {"{sum;min;max}(#d)"}, float: {"{sum;min;max}(#f)"},
	text: {"{min;max}(#s)"}, boolean: {"{bool_and;bool_or}(#b)"}, date: {"{min;max}(#y)"}, instant: {"{min;max}(#t)"}, quotient: {"avg({#i«‖::float8»;#f})"},
}

const discrete = "percentile_disc({0;0.3;0.5;1}) WITHIN GROUP (ORDER BY "

// groupAggregates cannot take OVER.
var groupAggregates = map[kind]string{
	integer: "{count(DISTINCT #a);sum(DISTINCT #i::int)}", decimal: "{sum(DISTINCT ;percentile_disc(0.3) WITHIN GROUP (ORDER BY }#d)",
	instant: discrete + "#t{; DESC})", date: discrete + "#y{; DESC})",
	float: "percentile_cont({0.5;0.25}) WITHIN GROUP (ORDER BY #f)", quotient: "avg(DISTINCT #f)",
}

func (g *generator) kind() kind {
	return pick(g.dice, integer, integer, integer, integer, integer, integer, text, text, decimal, float, boolean, date, instant, quotient)
}

// choose makes the choices of a form.
func (g *generator) choose(form string) string {
	return choice.ReplaceAllStringFunc(form, func(c string) string { return g.pick(strings.Split(c[1:len(c)-1], ";")...) })
}

func (g *generator) fill(form string, own kind, s scope) string {
	kinds := map[string]kind{"#x": own, "#a": pick(g.dice, append(scope{{kind: integer}}, s...)...).kind}
	return hole.ReplaceAllStringFunc(g.choose(form), func(h string) string {
		if k, ok := kinds[h]; ok {
			return g.expr(k, s)
		}
		return g.expr(kind(h[1:]), s)
	})
}

func (g *generator) expr(k kind, s scope) string {
	switch columns := s.of(k); {
	case g.spend(9), k == quotient && len(columns) == 0:
		return g.fill(g.pick(forms[k]...), k, s)
	case g.spend(20):
		return g.fill(g.pick(anyForms...), k, s)
	case len(columns) == 0 || g.oneIn(12):
		return g.choose(literals[k])
	default:
		return pick(g.dice, columns...).text
	}
}

func (g *generator) condition(s scope) string { return g.fill(g.pick(forms[boolean]...), boolean, s) }

func (g *generator) aggregate(k kind, s scope, over bool) string {
	call := g.fill(g.pick(aggregates[k]...), k, s)
	switch {
	case over || !g.oneIn(5):
	case k == text && len(s.of(k)) > 0:
		call = fmt.Sprintf(g.choose("string_agg({;DISTINCT }%s, ',' ORDER BY %[1]s{; DESC})"), pick(g.dice, s.of(k)...).text)
	case groupAggregates[k] != "":
		call = g.fill(groupAggregates[k], k, s)
	}
	if g.spend(6) {
		call += " FILTER (WHERE " + g.condition(s) + ")"
	}
	return call
}

// value is expr for the places that can have a subquery.
func (g *generator) value(k kind, s scope) string {
	switch {
	case !g.spend(12):
		return g.expr(k, s)
	case k == boolean:
		return "(" + g.subqueryTest(s) + ")"
	}
	return g.scalar(k, s)
}

// predicate is condition for the places that can have a subquery.
func (g *generator) predicate(s scope) string {
	switch {
	case g.spend(5):
		return g.predicate(s) + g.pick(" AND ", " OR ") + g.predicate(s)
	case g.spend(3):
		return g.subqueryTest(s)
	}
	return g.condition(s)
}

func (g *generator) subqueryTest(outer scope) string {
	c := pick(g.dice, outer...)
	test := c.text + g.choose(g.pick(" {;NOT }IN ", " {;NOT }IN ", " "+comparison+" {ANY;ALL} "))
	switch g.IntN(6) {
	case 0:
		return c.text + g.choose(" "+comparison+" ") + g.scalar(c.kind, outer)
	case 1:
		return test + "(" + g.query(scope{{"x", c.kind}}) + ")"
	}
	from, inner := g.correlated(outer)
	switch g.IntN(8) {
	case 0:
		return g.fill("(#i, #s) {;NOT }IN ", "", outer) + g.fill("(SELECT #i, #s", "", inner) + from + ")"
	case 1, 2, 3:
		return test + "(SELECT " + g.expr(c.kind, inner) + from + ")"
	}
	return g.choose("{;NOT }EXISTS (SELECT {1;1;1;*;*;count(*)}") + from + ")"
}

func (g *generator) scalar(k kind, outer scope) string {
	if g.oneIn(6) {
		return "((" + g.body(scope{{"x", k}}) + ") ORDER BY 1 LIMIT 1)"
	}
	from, inner := g.correlated(outer)
	result := g.expr(k, scope{{g.aggregate(k, inner, false), k}})
	if !strings.Contains(result, ".") || g.oneIn(2) { // a constant would have many rows
		result = g.aggregate(k, inner, false)
	}
	return "(SELECT " + result + from + g.choose("{;;;;;; HAVING count(*) <> 1})")
}

// correlated returns the FROM and WHERE of a subquery, which mostly read the outer query.
func (g *generator) correlated(outer scope) (string, scope) {
	from, inner := g.from()
	outer = slices.DeleteFunc(slices.Clone(outer), func(c column) bool { return strings.Contains(c.text, "(") }) // no aggregates
	if len(outer) == 0 || g.oneIn(5) {
		return from + g.where(inner), inner
	}
	from += " WHERE " + g.link(outer, inner)
	if g.spend(4) {
		from += " AND (" + g.predicate(inner) + ")"
	}
	return from, inner
}

// link returns a condition between two sides, mostly with an equality.
func (g *generator) link(left, right scope) string {
	on := g.compare(left, g.pick("=", "=", "=", "=", "=", "=", "<", "<>", "IS NOT DISTINCT FROM"), right)
	switch {
	case g.spend(6):
		return on + " AND " + g.compare(right, g.choose(comparison), left)
	case g.spend(5):
		return on + " AND " + g.condition(pick(g.dice, left, right, slices.Concat(left, right)))
	case g.spend(15):
		return fmt.Sprintf("(%s AND %s OR %s AND %s)", on, g.condition(left), g.pick(on, g.condition(left)), g.condition(right))
	}
	return on
}

func (g *generator) compare(left scope, op string, right scope) string {
	k := pick(g.dice, left...).kind
	if len(right.of(k)) == 0 {
		k = integer
	}
	other := k
	if k == integer && g.oneIn(10) {
		other = pick(g.dice, decimal, float)
	}
	return g.expr(k, left) + " " + op + " " + g.expr(other, right)
}
