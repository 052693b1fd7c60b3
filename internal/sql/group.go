package sql

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/columnar"
)

// A group has one row for each value of its keys.
type group struct {
	header
	input       node
	role        string
	keys, calls definitions
	mayBeEmpty  bool // without keys and input, it need not have a row
	wanted      columns
	whole       columns // see grouping; nil stands for all
}

func (b *binder) group(input node, at syntax.Span, role string, keys, calls definitions) *group {
	h := b.header(at, input.head().label, keys.columns().and(calls.columns()))
	return &group{header: h, input: input, role: role, keys: keys, calls: calls}
}

// push leaves all terms above the group, so that an edit of HAVING changes no state.
func (g *group) push(terms []*expr) node {
	g.input = g.input.push(onlyNoRows(terms))
	if terms == nil {
		return g
	}
	having := filtered(g, terms)
	having.head().label += "_groups"
	return having
}

func (g *group) require(wanted columns) {
	g.calls, g.wanted = g.calls.only(wanted), wanted
	g.input.require(needs(g.keys.values()...).and(g.calls.needs(wanted)))
}

func (g *group) emit(e *emitter) *rows {
	_, computed := divide(g.keys.values(), func(x *expr) bool { return x.Kind == syntax.Column })
	r := e.rowsFor(g.input, append(computed, g.calls.values()...))
	g.calls = e.withPieces(r, g.calls, g.wanted)
	if r.window.decidedBy(each(g.keys.values(), r.nameOf)) {
		return g.emitWindowed(e, r)
	}
	r = e.addBounds(r)
	var config Mapping
	if r.isTimed() || r.isStream() && e.options.Expire.Code == never && slices.ContainsFunc(g.calls.values(), collectsRows) {
		config = e.option("expire")
	}
	e.noteDatedKeys(r, g.keys.values(), r.isTimed())
	out := g.aggregate(e, r, g.keys, config)
	if g.keys == nil && r.isStream() && !g.mayBeEmpty {
		return g.withEmptyRow(e, out)
	}
	return out
}

// collectsRows reports whether an aggregate's result has all rows of its group. Lint warns of those, unless expire is set.
func collectsRows(call *expr) bool { return strings.HasSuffix(call.Text, "_agg") }

// aggregate adds the part, with further settings. It keeps the reserved names free.
func (g *group) aggregate(e *emitter, r *rows, keys definitions, settings Mapping, reserved ...string) *rows {
	results := map[int]column{}
	added := newColumns(r)
	for _, name := range reserved {
		delete(added.byCode, read(name).Code)
	}
	by := map[string]Value{}
	calls := slices.Clone(g.calls)
	for _, key := range keys {
		v, encoded := e.key(r, key.value)
		if encoded {
			calls = append(calls, definition{key.id, call(key.value.Span, "any_value", key.value)})
		}
		c := added.holdAs("key", v)
		c.sql = e.constants.Quote(key.value.Span)
		results[key.id] = c
		by[c.name] = text(c.name)
	}
	for _, entry := range added.flush() {
		by[entry.Key] = Mapping{entry}
	}
	for _, d := range calls {
		results[d.id] = added.holdAs(d.value.Text, must(e.env(r).Aggregate(d.value)))
	}
	if calls == nil && (keys == nil || reserved != nil) { // only a table of distinct keys needs no function
		added.holdAs("count", must(e.env(r).Aggregate(call(g.at, "count"))))
	}

	var config Mapping
	if keys != nil {
		config = Mapping{{"by", List(each(slices.Sorted(maps.Keys(by)), func(name string) Value { return by[name] }))}}
	}
	config = append(config, settings...)
	if added.entries != nil {
		config = append(config, Entry{"compute", added.flush()})
	}
	part := Part{Verb: "aggregate", Config: append(config, g.firstOnly(results)...), ID: partID(g.scope+g.role, config)}
	out := &rows{Output: e.addPart(&g.header, r, g.role, part).Output, columns: results}
	for _, d := range g.calls {
		out.markAggregate(d.id)
	}
	return out
}

// firstOnly returns the setting that names the arrays of which the query reads only the first element, if there are any.
func (g *group) firstOnly(results map[int]column) Mapping {
	first, others := divide(g.calls, func(d definition) bool { return g.whole != nil && !g.whole[d.id] && d.value.Text == "array_agg" })
	name := func(d definition) string { return results[d.id].name }
	names, _ := divide(sortedSet(each(first, name)), func(n string) bool { return !slices.Contains(each(others, name), n) })
	if names == nil {
		return nil
	}
	return Mapping{{"first_only", List(each(names, func(n string) Value { return text(n) }))}}
}

// key returns a value as a verb can group by it: a list or an object is encoded as text.
func (e *emitter) key(r *rows, x *expr) (v translate.Value, encoded bool) {
	v = e.held(r, x)
	if v.Type.Kind == columnar.JSON { // equal values can have different texts
		unsupported(x.Span, "telling rows apart by JSON", "take its text, with ->> 'key' or #>> '{}'")
	}
	if v.Type.Kind != columnar.List {
		return v, false
	}
	return translate.Value{Text: v.Wrap("string(json(", "))")}, true
}

// partition returns the columns of a window's PARTITION BY, and adds those that must be computed.
func (e *emitter) partition(r *rows, o *syntax.Over, added *addedColumns) []string {
	return each(o.PartitionBy, func(x *expr) string {
		v, _ := e.key(r, x)
		return added.hold(v).name
	})
}

// emitWindowed groups by a bound of the rows' windows.
func (g *group) emitWindowed(e *emitter, r *rows) *rows {
	w := r.window
	bounds, keys := divide(g.keys, func(key definition) bool {
		name := r.nameOf(key.value)
		return w.isBound(name) && (name != w.start || w.config != nil)
	})
	if w.partition != nil && !slices.Equal(sortedSet(w.partition), sortedSet(each(definitions(keys).values(), r.nameOf))) {
		unsupported(w.pending.at, "a session whose PARTITION BY differs from the other keys of GROUP BY", "group by the same columns, and again in an outer query")
	}
	out := g.aggregate(e, r, keys, append(Mapping{e.collecting(w)}, e.option("emit")...), windowStart, windowEnd, "final")

	results := &window{end: windowEnd, length: w.length}
	added := newColumns(out)
	for _, key := range bounds {
		c := column{name: windowEnd, sql: e.constants.Quote(key.value.Span)}
		switch r.nameOf(key.value) {
		case w.start:
			c.name = windowStart
		case w.last:
			c.name = added.add(windowTime, lastOf(read(windowEnd)))
			results.last = c.name
		}
		out.columns[key.id] = c
	}
	for _, key := range g.keys {
		if name := r.nameOf(key.value); name != "" && name == w.start {
			results.start = out.columns[key.id].name
		}
	}
	out = e.set(&g.header, out, added)
	if out.isStream() {
		out.time, out.window = results.last, results
	} else {
		out.unique = [][]string{out.namesOf(g.keys.columns())}
	}
	return out
}

// withEmptyRow supplies the row that a stream's aggregate lacks until it has input. That of a table always has one.
func (g *group) withEmptyRow(e *emitter, r *rows) *rows {
	again := &group{header: g.header, role: "total"}
	for _, d := range g.calls {
		again.calls = append(again.calls, definition{d.id, call(d.value.Span, "any_value", d.column())})
		if flag := r.lacks(d.column()); flag != nil {
			again.calls = append(again.calls, definition{flagOf(d.id), call(flag.Span, "any_value", flag)})
		}
	}
	out := again.copyOnlyRow(e, r)
	added := newColumns(out)
	for _, d := range g.calls {
		// A count allows null only if it was added after input was deleted. That null does not mean 0.
		if translate.ZeroIfEmpty(d.value.Text) && !e.value(r, d.column()).Type.Nullable {
			out.columns[d.id] = added.hold(e.value(out, call(d.value.Span, "coalesce", d.column(), number(d.value.Span, 0))))
			out.markAggregate(d.id)
		}
	}
	again.label = again.role
	return e.set(&again.header, out, added)
}

// maxValueKeepers is the number of calls that keep values which the aggregate of a table can have.
const maxValueKeepers = 127

// copyOnlyRow adds the aggregate of a table with at most one row. Its calls are all any_value. If they are too many
// for the verb, it takes the columns as members of a few objects.
func (g *group) copyOnlyRow(e *emitter, r *rows) *rows {
	distinct := sortedSet(each(g.calls, func(d definition) string { return r.nameOf(d.value.Args[0]) }))
	if len(distinct) <= maxValueKeepers {
		return g.aggregate(e, r, nil, nil)
	}
	var objects Mapping
	paths := map[string]string{}
	for names := range slices.Chunk(distinct, maxValueKeepers) {
		object := fmt.Sprint("values", len(objects)+1)
		var members []string
		for i, name := range names {
			members, paths[name] = append(members, fmt.Sprintf("f%d: %s", i, read(name).Code)), fmt.Sprintf("%s.f%d", object, i)
		}
		objects = append(objects, Entry{object, text("min_by({" + strings.Join(members, ", ") + "}, 0)")})
	}
	out := &rows{Output: e.add(&g.header, r, g.role, "aggregate", Mapping{{"compute", objects}}).Output, columns: map[int]column{}}
	added := newColumns(out)
	for _, d := range g.calls {
		value := e.held(r, d.value.Args[0])
		value.Text = text(paths[r.nameOf(d.value.Args[0])])
		out.columns[d.id] = added.hold(value)
		out.markAggregate(d.id)
	}
	g.label = g.role + "_members"
	return e.set(&g.header, out, added)
}
