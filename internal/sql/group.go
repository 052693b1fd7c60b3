package sql

import (
	"maps"
	"slices"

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
	if r.isTimed() {
		config = e.option("expire")
	}
	e.noteDatedKeys(r, g.keys.values(), r.isTimed())
	out := g.aggregate(e, r, g.keys, config)
	if g.keys == nil && r.isStream() && !g.mayBeEmpty {
		return g.withEmptyRow(e, out)
	}
	return out
}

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
	out := &rows{Output: e.add(&g.header, r, g.role, "aggregate", config).Output, columns: results}
	for _, d := range g.calls {
		out.markAggregate(d.id)
	}
	return out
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
	out := again.aggregate(e, r, nil, nil)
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
