package aggregate

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// editable holds the parts of an aggregate's plan that are needed to convert its state after an edit of `compute`.
type editable struct {
	header     statelayout.Layout // the state layout without the calls and their zone
	newest     int                // the operator's latest state version
	sharesSets bool               // the plan has called shareSets
	zoneless   bool               // the state layout does not name the time zone
	options    spec.Value         // any entry of `compute`, which has the options for compiling expressions
	convert    func(*converter) error
}

// ByColumn implements operator.ByColumn.
func (a *aggregate) ByColumn() operator.CallState { return a.compute }

// ByColumn implements operator.ByColumn.
func (t *totals) ByColumn() operator.CallState { return t.compute }

// ByColumn implements operator.ByColumn.
func (t *trailing) ByColumn() operator.CallState { return t.compute }

// Calls implements operator.CallState.
func (c *computation) Calls() (calls []operator.Call) {
	for i := range c.descriptions {
		k := &c.calls[i]
		if k.isProbe() { // probes come last
			break
		}
		calls = append(calls, operator.Call{ID: k.id, Function: cmp.Or(k.plan.Shared, c.descriptions[i].Function), Entries: c.entriesOf(c.columns[i].Name), Late: c.late[k.id]})
	}
	return calls
}

// entriesOf returns the names of the entries that show the result in a column.
func (c *computation) entriesOf(column string) (names []string) {
	if c.entries == nil {
		return []string{column}
	}
	for _, e := range c.entries {
		if slices.Contains(slices.Collect(maps.Values(e.results)), column) {
			names = append(names, e.Key)
		}
	}
	return names
}

// compileIn compiles an expression over the input for another time zone. It returns nil if that fails.
func (c *computation) compileIn(zone *time.Location, text string) *expr.Program {
	options := verb.ObjectOptions(c.options)
	options.Zone = zone
	p, _ := expr.Compile(text, c.input, options)
	return p
}

// meansSameIn reports whether a call computes the same in another zone.
func (c *computation) meansSameIn(zone *time.Location, k *call) bool {
	for i, p := range c.programs {
		if !k.reads(i) || c.zoneless {
			continue
		}
		if other := c.compileIn(zone, p.Text()); other == nil || other.Zone() != p.Zone() {
			return false
		}
	}
	return true
}

// edit pairs the calls of a stored layout (was) with the calls of the present plan (now).
type edit struct {
	was *storedComputation
	now *computation
	// from has an item for each present call that appears in the layout: the stored call that has its state, or nil if
	// the edit adds the call.
	from []*call
}

// EditOf implements operator.CallState.
func (c *computation) EditOf(layout statelayout.Stored) operator.CallEdit {
	was := c.readStored(layout.Layout)
	if was == nil || layout.Version > c.newest {
		return nil
	}
	// With `last: unlimited` and only calls of next(), no keys were stored, so there would be no group in which to mask
	// an added call.
	if c.zoneless && c.reserved > 0 && was.count(nextFunction) == len(was.calls) && c.count(nextFunction) < len(c.calls) {
		return nil
	}
	e := &edit{was: was, now: c, from: make([]*call, len(c.descriptions))}
	for i := range e.from {
		k := &c.calls[i]
		at := was.sourceOf(k)
		if at < 0 || !c.meansSameIn(was.zone, k) {
			continue
		}
		e.from[i] = &was.calls[at]
		moreNulls := nullableArgs(c.descriptions[i]) - nullableArgs(was.descriptions[at])
		if !k.isLate() && (e.from[i].isLate() || moreNulls < 0) {
			return nil // its column would have nulls that its type does not allow
		}
		if c.multisets && moreNulls > 0 {
			return nil // the table may have a new row of nulls, as totals of no input do, so it is read again
		}
	}
	return e
}

func nullableArgs(d statelayout.Call) (n int) {
	for _, a := range d.Args {
		if a.Nullable {
			n++
		}
	}
	return n
}

// sourceOf returns the index of the stored call that has the state of k, or -1. It prefers the same excerpt.
func (s *storedComputation) sourceOf(k *call) int {
	for _, exact := range []bool{true, false} {
		same := func(o call) bool { return o.serves(k) && (!exact || o.excerpt == k.excerpt) }
		if at := slices.IndexFunc(s.calls, func(o call) bool { return same(o) && o.late == k.late }); at >= 0 {
			return at
		}
		if at := slices.IndexFunc(s.calls, same); at >= 0 {
			return at
		}
	}
	return -1
}

// serves reports whether the state of k can be made from that of o. A whole list serves any excerpt.
func (o *call) serves(k *call) bool {
	return o.id == k.id && (o.excerpt == k.excerpt || o.excerpt == "" || k.repicks(o))
}

// repicks reports whether k and from are different excerpts that both keep all values, though not their order.
func (k *call) repicks(from *call) bool {
	keepsValues := func(e aggfunc.Excerpt) bool { return e != "" && !e.Merges() }
	return k.excerpt != from.excerpt && keepsValues(k.excerpt) && keepsValues(from.excerpt)
}

// Added implements operator.CallEdit.
func (e *edit) Added() (added []operator.Call) {
	for i, k := range e.now.Calls() {
		if e.from[i] == nil {
			added = append(added, k)
		}
	}
	return added
}

// Removed implements operator.CallEdit.
func (e *edit) Removed() (removed []statelayout.Call) {
	for i, k := range e.was.calls {
		if !k.isProbe() && !slices.ContainsFunc(e.from, func(kept *call) bool { return kept != nil && kept.serves(&k) }) {
			removed = append(removed, normalCall(e.was.descriptions[i]))
		}
	}
	return removed
}

// ChangesResults implements operator.CallEdit.
func (e *edit) ChangesResults() bool {
	same := func(a, b call) bool { return a.definition == b.definition && a.late == b.late }
	var now []call
	for i, from := range e.from {
		if first := slices.Index(e.from, from); first == i || e.now.calls[first].excerpt == e.now.calls[i].excerpt { // excerpts divide a call
			now = append(now, e.now.calls[i])
		}
	}
	return slices.Contains(e.from, nil) || !slices.EqualFunc(e.was.calls, now, same)
}

// FormerNotes implements operator.CallEdit. It formats the notes as planTotals does, since only totals reads a table.
func (e *edit) FormerNotes() (notes []operators.Note) {
	for _, text := range e.was.texts {
		if p := e.now.compileIn(e.was.zone, text); p != nil {
			notes = append(notes, verb.Note("argument", p))
		}
	}
	return notes
}

// Convert implements operator.CallEdit.
func (e *edit) Convert(c operator.Conversion) (operator.Lack, error) {
	v := &converter{edit: e, Conversion: c}
	if !v.adds() {
		v.Replay = nil
	}
	err := e.now.convert(v)
	return v.lack, err
}

func (e *edit) adds() bool { return slices.Contains(e.from, nil) }
