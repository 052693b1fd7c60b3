package translate

import (
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// array translates ARRAY[...].
func (t *translator) array(items []term) term {
	items, typ := t.unify(items...)
	return t.arrayAs(items, typ)
}

func (t *translator) convertAll(items []term, to Type) []term {
	converted := make([]term, len(items))
	for i, x := range items {
		converted[i] = t.convert(x, to)
	}
	return converted
}

func (t *translator) arrayAs(items []term, element Type) term {
	converted := t.convertAll(items, element)
	var out term
	if len(items) == 0 {
		out = t.build("slice([$1], 1)", null(element))
	} else {
		out = t.typed("["+placeholders(1, len(items), ", ")+"]", converted)
	}
	out.items = converted
	return out.like(element)
}

var (
	arrayElement = regexp.MustCompile(`(?s)^\s*(?:"((?:[^"\\]|\\.)*)"|([^\s"{},\\][^"{},\\]*?))\s*,`)
	arrayEscape  = regexp.MustCompile(`(?s)\\(.)`)
)

// readArray returns the elements of a literal such as '{1,2}', still without a type.
func (t *translator) readArray(x term) []term {
	rest, opened := strings.CutPrefix(strings.TrimSpace(required[string](t, x)), "{")
	rest, closed := strings.CutSuffix(rest, "}")
	if rest = strings.TrimSpace(rest); rest != "" {
		rest += ","
	}
	items := []term{}
	for parts := arrayElement.FindStringSubmatch(rest); parts != nil; parts = arrayElement.FindStringSubmatch(rest) {
		item := text(arrayEscape.ReplaceAllString(parts[1], "$1") + parts[2])
		if strings.EqualFold(parts[2], "null") {
			item = null(textType)
		}
		items, rest = append(items, untyped(item)), rest[len(parts[0]):]
	}
	if !opened || !closed || rest != "" {
		t.refuse(x.at, "bad-argument", "write '{1,2}' or ARRAY[1, 2]", "%s is not an array of one dimension", t.source(x))
	}
	return items
}

// mapElements applies f to the elements of an array that are not null.
func (t *translator) mapElements(x term, f func(term) term) term {
	switch {
	case x.items != nil && len(x.items) == 0:
		return t.arrayAs(nil, f(untyped(null(textType))).Type)
	case x.items != nil:
		items := make([]term, len(x.items))
		for i, item := range x.items {
			items[i] = f(item)
		}
		return t.array(items)
	}
	body := t.storable(f(term{Text: Text{Code: "#"}, Type: x.Element(), binds: atom, simple: true}))
	if body.Code == "#" {
		return x.like(body.Type)
	}
	body.Nullable = true
	return term{Text: fill("map($1, # == nil ? nil : $2)", []term{x, body}), Type: arrayOf(body.Type), binds: atom}
}

func (t *translator) subscript(x, index term) term {
	if x.sameKind(jsonType) && index.isWhole() && t.Note != nil && t.err == nil {
		t.Note(syntax.Errorf(t.at, "sql-json-index", "%s counts from 0, because %s is JSON and not an array", t.Quote(t.at), t.source(x)).
			WithHint("-> does the same without this note"))
	}
	if !x.IsArray() {
		return t.jsonMember([]term{x, index})
	}
	return t.build("$2 >= 1 and $2 <= len($1) ? $1[$2 - 1] : nil", x, t.convert(index, integerType)).like(x.Type)
}

// unifyArrays converts arrays and single elements to one type of elements. An untyped literal is an array.
func (t *translator) unifyArrays(args []term) ([]term, Type) {
	for i, x := range args {
		if !x.IsArray() && !x.Untyped {
			args[i] = t.array([]term{x})
		}
	}
	args, typ := t.unify(args...)
	if !typ.IsArray() || typ.Element().IsArray() {
		t.unsupported(t.at, "this operation on "+typ.SQL(), "it takes arrays of one dimension")
	}
	return args, typ
}

func (t *translator) concatenateArrays(args []term) term {
	args, typ := t.unifyArrays(args)
	return t.build("$1 == nil and $2 == nil ? nil : flatten([$1, $2])", args...).like(typ)
}

// ofArrays returns the translation by a template of two arrays.
func ofArrays(template string) translation {
	return func(t *translator, args []term) term {
		args, _ = t.unifyArrays(args)
		return t.build(template, args...)
	}
}

// withElements returns the translation by a template of an array and values that could be its elements.
func withElements(template string) translation {
	return func(t *translator, args []term) term {
		values, typ := t.unify(append([]term{null(args[0].Element())}, args[1:]...)...)
		values[0] = t.convert(args[0], arrayOf(typ))
		out := t.build(template, values...)
		if out.IsArray() {
			return out.like(typ)
		}
		return out
	}
}

func (t *translator) prepend(args []term) term {
	return withElements("flatten([[$2], $1])")(t, []term{args[1], args[0]})
}

func (t *translator) arrayToString(args []term) term {
	args[0] = t.mapElements(args[0], t.output)
	if len(args) == 3 {
		args[0] = t.build("map($1, # ?? $2)", args[0], args[2])
	}
	return t.build("join(filter($1, # != nil), $2)", args[:2]...)
}

func (t *translator) stringToArray(args []term) term {
	template := `$2 == "" and $1 != "" ? [$1] : split($1, $1 == "" ? "" : ($2 ?? ""))`
	if sep, _ := known[string](t, args[1]); sep != "" {
		template = `split($1, $1 == "" ? "" : $2)`
	}
	if len(args) == 3 {
		return t.build("map($1, # == $2 ? nil : #)", t.build(template, args[:2]...), args[2])
	}
	return t.build(template, args...)
}

func (t *translator) arrayText(x term) term {
	return t.build(`"{" + join(map($1, # == nil ? "NULL" : # matches $2 ? "\"" + replace(replace(#, "\\", "\\\\"), "\"", "\\\"") + "\"" : #), ",") + "}"`,
		t.mapElements(x, t.output), text(`(?i)^(null)?$|[\s"{},\\]`))
}

func (t *translator) unnest(args []term) term {
	x := args[0]
	for x.Element().IsArray() {
		x = t.build("flatten($1)", x).like(x.Type)
	}
	return x
}

// steps is the template of the number of whole steps $2 within the distance $1, or -1 if they lead away.
const steps = `$2 == 0 ? fail("the step of a series cannot be zero") : $1 != 0 and ($1 < 0) != ($2 < 0) ? -1 : idiv($1, $2 == 0 ? nil : $2)`

func (t *translator) numberSeries(args []term) term {
	if len(args) == 2 && args[0].isWhole() && args[1].isWhole() {
		return t.build("($1 .. $2)", args...).like(t.common(args))
	}
	args, typ := t.unify(append(args, integer(1))[:3]...)
	if typ.isFloat() {
		return t.unsupported(t.at, "a series of inexact numbers", "cast its bounds to integer or numeric(18, 6)")
	}
	return t.letAll(args, func(a []term) term {
		inUnits := func(x term) term { return t.build("int($1 * $2)", x, integer(columnar.PowersOfTen[typ.Scale])) }
		return t.build("map(0 .. $3, $1 + # * $2)", a[0], a[2], t.build(steps, inUnits(t.infix("-", a[1], a[0])), inUnits(a[2]))).like(typ)
	})
}

func (t *translator) timeSeries(args []term) term {
	typ := t.common(args[:2])
	return t.letAll(args, func(a []term) term {
		from, to := a[0], a[1]
		if step := a[2]; step.months == nil && (t.inUTC() || step.Days == noDays && !typ.Local) {
			return t.build("map(0 .. $3, $1 + duration(# * $2))", from, step, t.build(steps, t.build("int($2 - $1)", from, to), step))
		}
		var all term
		step := t.constantInterval(args[2])
		switch step {
		case Interval{Days: step.Days}:
			n := integer(step.Days)
			all = t.build("map(0 .. $3, add_days($1, # * $2))", from, n, t.build(steps, t.build("date($2) - date($1)", from, to), n))
		case Interval{Months: step.Months}:
			// PostgreSQL adds to the element before, so a short month lowers the day for good. All have come within 48 steps.
			const each = "add_days(add_months($1, # * $2), reduce(0 .. min(#, 48), min(#acc, day(add_months($1, # * $2))), 31) - day(add_months($1, # * $2)))"
			n := integer(step.Months)
			all = t.build("map(0 .. $3, day($1) <= 28 ? add_months($1, # * $2) : "+each+")", from, n,
				t.build(steps, t.build("(year($2) - year($1)) * 12 + month($2) - month($1)", from, to), n))
		default:
			return t.unsupported(args[2].at, "this step on the calendar", "step by whole months or days, or by hours between values of type timestamptz")
		}
		within := "filter($1, # <= $2)"
		if step.Months+step.Days < 0 {
			within = "filter($1, # >= $2)"
		}
		all = t.build(within, all, to)
		if !typ.Local || !t.needsWall() || args[0].midnight && !t.oddZone() {
			return all
		}
		return t.mapElements(all, func(x term) term { return t.unlessSkipped(x, timeOfDay+" != $2", t.build(timeOfDay, from)) })
	}).like(typ)
}
