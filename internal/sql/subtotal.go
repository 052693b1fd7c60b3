package sql

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/funcnames"
	"github.com/millrace/millrace/operators/columnar"
)

// combinedBy has, for an aggregate, the one that gives its result from the results of parts of the rows.
var combinedBy = map[string]string{"count": "sum", "sum": "sum", "min": "min", "max": "max"}

// A subtotal is a grouping set that can be computed from the groups of a finer set, which are often far fewer than the
// rows. Only a query that ends has subtotals, because the parts of a pipeline decide its stored state.
//
// The types decide whether the results would be the same. They are known only in emit, so both plans are kept until then.
type subtotal struct {
	header
	ofRows, ofGroups *group
	rows, groups     *reader // their inputs
}

// hasSubtotals reports whether the coarser sets of a grouping with these aggregates can be subtotals.
func (b *binder) hasSubtotals(calls definitions) bool {
	ends := b.presumedKeys != nil
	return ends && len(calls) <= maxValueKeepers && !slices.ContainsFunc(calls.values(), func(x *expr) bool {
		if x.Text == "sum" && b.skipsErrors { // the rows of a group whose sum overflows would be missing from the subtotals
			return true
		}
		return combinedBy[x.Text] == "" || x.Distinct || funcnames.IsOwn(x.Text) || funcnames.IsOwn(combinedBy[x.Text])
	})
}

// planSubtotals returns a plan for each of the groups, which all read the same shared rows.
func (b *binder) planSubtotals(sets []*group) []node {
	var results []*shared
	var plans []node
	for i, g := range sets {
		var plan node = g
		for finer := i - 1; finer >= 0; finer-- { // ROLLUP and CUBE list the finer sets first
			if len(g.keys.only(sets[finer].keys.columns())) == len(g.keys) {
				plan = b.subtotal(g, b.read(results[finer]))
				break
			}
		}
		results = append(results, b.share(plan))
		plans = append(plans, b.read(results[i]))
	}
	return plans
}

func (b *binder) subtotal(ofRows *group, groups *reader) *subtotal {
	keys := each(ofRows.keys, func(key definition) definition { return definition{key.id, key.column()} })
	calls := each(ofRows.calls, func(d definition) definition {
		return definition{d.id, call(d.value.Span, combinedBy[d.value.Text], d.column())}
	})
	ofGroups := b.group(groups, ofRows.at, "subtotal", keys, calls)
	return &subtotal{header: ofRows.header, ofRows: ofRows, ofGroups: ofGroups, rows: ofRows.input.(*reader), groups: groups}
}

// subtotalValue returns the result of an aggregate in a set that can be a subtotal. The sum of no counts is null.
func subtotalValue(d definition) *expr {
	if d.value.Text == "count" {
		return call(d.value.Span, "coalesce", d.column(), number(d.value.Span, 0))
	}
	return d.column()
}

func (s *subtotal) push(terms []*expr) node {
	for _, g := range []*group{s.ofRows, s.ofGroups} {
		g.input = g.input.push(onlyNoRows(terms))
	}
	return filtered(s, terms)
}

func (s *subtotal) require(wanted columns) {
	s.ofRows.require(wanted)
	s.ofGroups.require(wanted)
}

func (s *subtotal) emit(e *emitter) *rows {
	groups := s.groups.emit(e)
	differs := func(d definition) bool {
		rounded := d.value.Text == "sum" && e.value(groups, d.column()).Type.Kind == columnar.Float64
		return rounded || groups.pieceNames(d.id) != nil || groups.lacks(d.column()) != nil
	}
	if s.rows.emit(e).window != nil || slices.ContainsFunc(s.ofGroups.calls, differs) {
		return s.ofRows.emit(e)
	}
	out := s.ofGroups.emit(e)
	for _, d := range s.ofGroups.calls { // a second sum must not widen the type again
		c := out.columns[d.id]
		c.typ = groups.columns[d.id].typ
		out.columns[d.id] = c
	}
	return out
}
