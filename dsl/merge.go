package dsl

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/hints"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// merged describes the rows arriving at one input.
type merged struct {
	schema    *columnar.Schema
	eventTime bool
	decided   bool // lateness has been decided for all rows
	late      bool // some are late rows
	table     *operators.Table
}

// merge checks that all edges into an input have the same columns, in any order. Their rows arrive
// in the order of the first, and nullable where one is; see insertAlignments. Merged tables have no key,
// since each of them can have a row for the same one.
func (r *reader) merge(d *draft, input int, edges []Edge) (merged, bool) {
	var m merged
	if len(edges) == 0 {
		return m, false
	}
	for i, e := range edges {
		one, ok := r.arriving(d, e)
		if !ok {
			return m, false
		}
		if i == 0 {
			m = one
			continue
		}
		wide := widen(m.schema, one.schema)
		first := edges[0]
		switch {
		case wide == nil:
			r.errorf(d.fromPos, "schema-mismatch", "%s merges inputs with different columns: %s", d.Name,
				schemaDiff(first.String(), m.schema, e.String(), one.schema)).Hint = mergeHint(m.schema, one.schema)
			return m, false
		case !r.checkMergedStars(d, m.schema, one.schema):
			return m, false
		case isTable(m.table) != isTable(one.table):
			r.errorf(d.fromPos, "table-merge", "from merges a table and a stream (%s and %s)", first, e).Hint =
				"a table's rows are retracted when they change, a stream's never are"
			return m, false
		case one.eventTime != m.eventTime:
			r.errorf(d.fromPos, "event-time", "%s merges rows with and without event time (%s and %s)", d.Name, first, e).Hint = hints.EventTime
			return m, false
		}
		if !one.schema.Equal(m.schema) && slices.ContainsFunc(edges, isErrors) {
			r.errorf(d.fromPos, "schema-mismatch", "%s merges error rows with rows that differ in the order of their columns or in |null", d.Name).Hint = "use a sink for each"
			return m, false
		}
		m.schema = wide
		if m.table != nil {
			m.table = &operators.Table{}
		}
		m.decided = m.decided && one.decided
		m.late = m.late || one.late
	}
	return m, true
}

// mergeHint says how to give two inputs the same columns.
func mergeHint(a, b *columnar.Schema) string {
	for _, c := range a.Columns {
		if i := b.Index(c.Name); i >= 0 {
			kinds := []columnar.Kind{c.Type.Kind, b.Columns[i].Type.Kind}
			if slices.Contains(kinds, columnar.Float64) && (slices.Contains(kinds, columnar.Decimal) || slices.Contains(kinds, columnar.Int64)) {
				return "align the columns with map first; float(...) gives a float64"
			}
		}
	}
	return "align the columns with map first"
}

func isErrors(e Edge) bool { return e.From == nil || e.Port == errorsPort }

// widen returns a, with |null added where b has it, or nil if they differ in more than that and the
// order of their columns.
func widen(a, b *columnar.Schema) *columnar.Schema {
	if a.Equal(b) {
		return a
	}
	if len(a.Columns) != len(b.Columns) {
		return nil
	}
	columns := slices.Clone(a.Columns)
	for i, c := range columns {
		at, ok := b.Index(c.Name), false
		if at >= 0 {
			columns[i].Type, ok = widenType(c.Type, b.Columns[at].Type)
		}
		if !ok {
			return nil
		}
	}
	wide, _ := columnar.NewSchema(columns...) // the names are those of a
	return wide
}

func widenType(a, b columnar.Type) (_ columnar.Type, ok bool) {
	a.Nullable = a.Nullable || b.Nullable
	if a.Kind != columnar.List || b.Kind != columnar.List {
		return a, a.SameValues(b)
	}
	if a.Map != nil && b.Map != nil {
		values, ok := widenType(columnar.ListOf(a.Map), columnar.ListOf(b.Map))
		if ok {
			a = columnar.MapOf(values.Elem)
		}
		return a, ok
	}
	sameOrder := a.Map == b.Map && slices.Equal(a.Elem.Names(), b.Elem.Names())
	a.Elem = widen(a.Elem, b.Elem)
	return a, sameOrder && a.Elem != nil
}

// arriving describes the rows on one edge.
func (r *reader) arriving(d *draft, e Edge) (merged, bool) {
	if e.From == nil {
		return merged{schema: ErrorSchema, decided: true}, true
	}
	from := r.byName[e.From.Name]
	if e.Port == "" && from.Op != nil && from.Op.OnlyPorts {
		f := r.errorf(d.fromPos, "unknown-port", "%s has only side outputs", from.Name)
		f.Hint = "name one of " + from.Name + "." + strings.Join(slices.Sorted(maps.Keys(from.Op.Ports)), ", "+from.Name+".")
		return merged{}, false
	}
	if e.Port == "" && from.hasManyTables() && (d.Node == nil || d.Kind != Sink) {
		r.errorf(d.fromPos, "many-tables", "%s has many tables, which only a sink can read together", from.Name).Hint = declareHint(from.Name + ".TABLE")
		return merged{}, false
	}
	if e.Port == "" {
		return merged{schema: from.Schema, eventTime: from.HasEventTime, decided: from.decided, late: from.late, table: from.Table}, true
	}
	schema, ok := from.Ports[e.Port]
	if !ok {
		f := r.errorf(d.fromPos, "unknown-port", "%s has no side output %q", from.Name, e.Port)
		f.Hint = spec.DidYouMean(e.Port, slices.Sorted(maps.Keys(from.Ports)))
		if e.Port == latePort {
			f.Hint = "its inputs differ in their columns; name one of " + from.Name + "." + strings.Join(slices.Concat(from.LatePorts...), ", "+from.Name+".")
		}
		return merged{}, false
	}
	switch {
	case e.Port == errorsPort:
		return merged{schema: schema, decided: true}, true
	case from.IsLate(e.Port):
		return merged{schema: schema, eventTime: true, decided: true, late: true}, true
	}
	return merged{schema: schema, eventTime: from.HasEventTime, decided: from.decided, late: from.late, table: from.Table}, true
}

// String returns the edge in the syntax of `from`.
func (e Edge) String() string {
	switch {
	case e.From == nil:
		return errorsName
	case e.Port == "":
		return e.From.shown()
	case strings.HasSuffix(e.From.Name, resultsSuffix): // its errors are not those of its operator
		return e.From.Name + "." + e.Port
	}
	return e.From.shown() + "." + e.Port
}

// schemaDiff describes how two schemas differ.
func schemaDiff(aName string, a *columnar.Schema, bName string, b *columnar.Schema) string {
	var diffs []string
	for _, c := range a.Columns {
		i := b.Index(c.Name)
		if i < 0 {
			diffs = append(diffs, fmt.Sprintf("%s is only in %s", c.Name, aName))
		} else if _, ok := widenType(c.Type, b.Columns[i].Type); !ok {
			diffs = append(diffs, fmt.Sprintf("%s is %s in %s and %s in %s", c.Name, c.Type, aName, b.Columns[i].Type, bName))
		}
	}
	for _, c := range b.Columns {
		if a.Index(c.Name) < 0 {
			diffs = append(diffs, fmt.Sprintf("%s is only in %s", c.Name, bName))
		}
	}
	return strings.Join(diffs, "; ")
}
