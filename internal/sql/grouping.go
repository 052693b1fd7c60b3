package sql

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// A grouping is a bound GROUP BY. A key that is a plain column keeps its number.
type grouping struct {
	at    syntax.Span
	input columns
	keys  collector
	sets  []columns // at least one
	calls collector // the aggregates
	flags collector // the calls of grouping
	whole columns   // the aggregates that are read otherwise than by the subscript [1]

	unproven []*expr // keys that are not written, and depend on those that are only by presumedKeys
}

// isGlobal reports whether there is exactly one group.
func (g *grouping) isGlobal() bool { return len(g.sets) == 1 && g.keys.list == nil }

func (b *binder) bindGrouping(s *syntax.Select, input columns, in *names) *grouping {
	g := &grouping{at: s.Span, input: input, whole: columns{}}
	bound := map[*expr]*expr{} // sets share their expressions
	for _, written := range s.GroupBy {
		set := columns{}
		for _, x := range written {
			if bound[x] == nil {
				key := b.positional(x, in.aliases, in)
				b.forbid(key, "GROUP BY", isAggregate, isWindowCall)
				bound[x] = b.collect(&g.keys, key)
			}
			set[bound[x].ID] = true
		}
		g.sets = append(g.sets, set)
	}
	if len(g.sets) > 1 {
		b.refuseEqualItems(slices.Concat(s.GroupBy...), bound, in)
	}
	if s.GroupByAll {
		aggregated := false
		for _, x := range valuesOf(in.aliases) {
			aggregated = aggregated || find(x, isAggregate) != nil
			if find(x, isAggregate) == nil && find(x, isWindowCall) == nil && len(reads(x)) > 0 {
				b.collect(&g.keys, x)
			}
		}
		if !aggregated && g.keys.list == nil {
			refuse(invalid(s.Span, "GROUP BY ALL finds no column to group by").WithHint("write SELECT DISTINCT"))
		}
	}
	if g.sets == nil {
		g.sets = []columns{g.keys.list.columns()}
	}
	return g
}

// refuseEqualItems refuses keys that name two equal items of the select list. PostgreSQL makes each null on its own.
func (b *binder) refuseEqualItems(keys []*expr, bound map[*expr]*expr, in *names) {
	items := map[int]*expr{}
	for _, x := range keys {
		isAlias := x.Kind == syntax.Name && len(x.Path) == 1 && pick(in.fields, x.Path[0], bareNameOf) == nil
		if !isAlias && x.Kind != syntax.Number {
			continue
		}
		item, id := b.sortKey(x, in.aliases, in), bound[x].ID
		if items[id] != nil && items[id].Span != item.Span {
			unsupported(x.Span, "one value under two names in grouping sets", "select both in a subquery in FROM")
		}
		items[id] = item
	}
}

// regroup returns an expression of the input's rows as one of the groups.
func (b *binder) regroup(g *grouping, whole *expr) *expr {
	return replace(whole, func(x *expr) *expr {
		// A constant stays one, as functions need, unless it is a key that some sets make null.
		if isConstant(x) && (x != whole || len(g.sets) == 1) {
			return x
		}
		switch {
		case g.keys.ids[identity(x)] != 0:
			return b.collect(&g.keys, x)
		case isAggregate(x) && x.Text == "grouping":
			return b.groupingFlags(g, x)
		case isAggregate(x):
			result := b.aggregate(g, x)
			g.whole[result.ID] = true
			return result
		case takesFirstOfArray(x):
			first := *x
			first.Args = []*expr{b.aggregate(g, x.Args[0]), x.Args[1]}
			return &first
		case x.Kind == syntax.Column && g.input[x.ID]:
			return b.dependent(g, x)
		}
		return nil
	})
}

// takesFirstOfArray reports whether x is (array_agg(...))[1].
func takesFirstOfArray(x *expr) bool {
	if x.Kind != syntax.Operator || x.Text != "[]" {
		return false
	}
	array, index := x.Args[0], x.Args[1]
	return isAggregate(array) && array.Text == "array_agg" && index.Kind == syntax.Number && index.Text == "1" && index.Parameter == nil
}

func (b *binder) aggregate(g *grouping, x *expr) *expr {
	for _, operand := range operands(x) {
		b.forbid(operand, "an aggregate", isAggregate, isWindowCall, returnsSet)
	}
	refuseOuterAggregate(x, g.input)
	return b.collect(&g.calls, x)
}

// refuseOuterAggregate refuses an aggregate that reads only other columns than those of input. It would belong to the outer query.
func refuseOuterAggregate(x *expr, input columns) {
	own := find(x, func(x *expr) bool { return x.Kind == syntax.Column && input[x.ID] })
	if own == nil && !input.cover(x) {
		unsupported(x.Span, "an aggregate of the outer query inside a subquery", "group in a WITH query, and compare with its column")
	}
}

func (b *binder) groupingFlags(g *grouping, x *expr) *expr {
	if len(x.Args) == 0 || len(x.Args) > 31 || len(operands(x)) != len(x.Args) || x.Distinct {
		refuse(invalid(x.Span, "grouping takes 1 to 31 keys of GROUP BY, and nothing else"))
	}
	keys := mapOperands(x, func(key *expr) *expr {
		if g.keys.ids[identity(key)] == 0 {
			refuse(invalid(key.Span, "%s is not in GROUP BY", b.constants.Quote(key.Span)).WithHint("give grouping one of the keys"))
		}
		return b.collect(&g.keys, key)
	})
	if len(g.sets) == 1 {
		return number(x.Span, 0)
	}
	return b.collect(&g.flags, keys)
}

// dependent makes a key of a column whose table's key is grouped by.
func (b *binder) dependent(g *grouping, x *expr) *expr {
	key := b.tableKeys[x.ID]
	if id, ok := b.presumedKeys[x.ID]; ok && len(g.sets) == 1 {
		key = []int{id}
		g.unproven = append(g.unproven, x)
	}
	for _, set := range g.sets {
		if key == nil || slices.ContainsFunc(key, func(id int) bool { return !set[id] }) {
			name := b.constants.Quote(x.Span)
			refuse(invalid(x.Span, "%s is neither in GROUP BY nor inside an aggregate", name).WithHint("add it to GROUP BY, or write GROUP BY ALL"))
		}
		set[x.ID] = true
	}
	return b.collect(&g.keys, x)
}

// planGrouping returns the groups of input. The columns of partition are further keys.
func (b *binder) planGrouping(g *grouping, input node, partition []*expr) node {
	for _, x := range partition {
		b.collect(&g.keys, x)
	}
	keys, calls := g.keys.list, g.calls.list
	input = b.attachAll(input, keys, calls)
	var sets collector
	for i, key := range keys {
		keys[i].value = b.extract(&sets, returnsSet)(key.value)
	}
	input = b.expand(input, sets.list)
	groupBy := func(input node, keys definitions) *group {
		groups := b.group(input, g.at, "group", keys, calls)
		groups.whole = g.whole
		return groups
	}
	if len(g.sets) == 1 {
		return b.checkUnproven(g, groupBy(input, keys))
	}

	if b.skipsErrors {
		input = b.computeOnce(input, keys, calls)
	}
	source := b.share(input)
	groups := each(g.sets, func(set columns) *group { return groupBy(b.read(source), keys.only(set)) })
	plans := each(groups, func(g *group) node { return g })
	results := each(calls, definition.column)
	if b.hasSubtotals(calls) {
		plans, results = b.planSubtotals(groups), each(calls, subtotalValue)
	}
	var branches []branch
	for i, set := range g.sets {
		values := each(keys, func(key definition) *expr {
			if set[key.id] {
				return key.column()
			}
			return null(key.value.Span)
		})
		values = append(values, results...)
		for _, flags := range g.flags.list.values() {
			values = append(values, number(flags.Span, missingKeys(flags.Args, set)))
		}
		branches = append(branches, branch{plans[i], values})
	}
	ids := each(slices.Concat(keys, calls, g.flags.list), func(d definition) int { return d.id })
	return b.union(g.at, branches, ids)
}

// computeOnce computes the keys and arguments of all grouping sets ahead of them, and makes the definitions read those
// columns. So a row that fails is missing from every set, also from one without the failing key, and is reported once.
func (b *binder) computeOnce(input node, keys, calls definitions) node {
	var values collector
	computed := b.extract(&values, func(x *expr) bool { return !isConstant(x) && x.Kind != syntax.Row })
	for i, key := range keys {
		keys[i].value = computed(key.value)
	}
	for i, d := range calls {
		if d.value.Filter == nil { // otherwise the argument must not fail for the other rows
			calls[i].value = mapOperands(d.value, computed)
		}
	}
	return b.compute(input, values.list)
}

// checkUnproven fails the groups that the unproven keys have divided.
func (b *binder) checkUnproven(g *grouping, groups node) node {
	if g.unproven == nil {
		return groups
	}
	at := g.unproven[0].Span
	_, written := divide(each(g.keys.list, definition.column), reads(g.unproven...).cover)
	count := b.define(ranking(at, "count", written, nil))
	names := strings.Join(each(g.unproven, func(x *expr) string { return b.constants.Quote(x.Span) }), " or ")
	failure := call(at, "fail", &expr{Span: at, Kind: syntax.String, Text: "a group has several values of " + names + "; add it to GROUP BY, or put it inside an aggregate"})
	check := when(at, operator(at, ">", count.column(), number(at, 1)), failure, boolean(at, true))
	return filtered(b.over(groups, definitions{count}), []*expr{check})
}

// missingKeys has a bit for each key that the set lacks; the last key has the lowest.
func missingKeys(keys []*expr, set columns) int {
	bits := 0
	for _, key := range keys {
		bits <<= 1
		if !set[key.ID] {
			bits |= 1
		}
	}
	return bits
}
